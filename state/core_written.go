// SPDX-License-Identifier: Apache-2.0

package state

import "slices"

// written are layers that the base has, and that are kept for the rows that have skipped the shelf (core_lone.go).
type written struct {
	wanted bool
	layers []*Layer // oldest first
	bytes  int64
}

func (w *written) add(layers []*Layer) {
	if w.wanted {
		w.layers, w.bytes = append(w.layers, layers...), w.bytes+bytesOf(layers)
	}
}

// trim drops the layers whose rows are all up to a time, and more of the oldest until the others take at most limit bytes.
func (w *written) trim(upTo, limit int64) {
	n := 0
	for ; n < len(w.layers) && (w.bytes > limit || w.layers[n].marks.reach <= upTo); n++ {
		w.bytes -= w.layers[n].bytes()
	}
	w.layers = slices.Delete(w.layers, 0, n)
}
