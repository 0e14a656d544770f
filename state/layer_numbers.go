// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"sort"
)

// layerNumbers finds the rows of a join buffer by their numbers, which count up as rows are put.
type layerNumbers struct {
	from, count uint32   // of the rows that were put in the layer, also those that it has dropped. count is 0 in other stores
	inStep      bool     // the layer has all of them, in this order, and needs no table
	at          []uint32 // by number - from: position in recs. The first lookup makes it
}

// hasTable reports whether the layer's rows are worth a table of their numbers.
func (l *Layer) hasTable() bool { return int64(l.numbers.count) <= 2*int64(len(l.recs)) }

// numbersBytes returns the memory that the table has or will have.
func (l *Layer) numbersBytes() int64 {
	if !l.hasTable() || l.numbers.inStep {
		return 0
	}
	return 4 * int64(l.numbers.count)
}

// placeOf returns the position of one of the layer's numbers, if hasTable.
func (l *Layer) placeOf(number uint32) int {
	n := &l.numbers
	if n.inStep {
		return l.Len() - int(n.count) + int(number-n.from)
	}
	if n.at == nil {
		n.at = make([]uint32, n.count)
		for i := l.firstRow(); i < l.Len(); i++ {
			if nth := l.rows.Seq(l.key(i)) - n.from; nth < n.count { // else it removes an earlier row
				n.at[nth] = uint32(i)
			}
		}
	}
	return int(n.at[number-n.from])
}

// numbered returns the body of the row with one of the layer's numbers, if it has this key.
func (l *Layer) numbered(number uint32, key []byte) ([]byte, bool) {
	var at int
	if l.hasTable() {
		at = l.placeOf(number)
	} else {
		l = l.inOrder()
		at = l.seek(key)
	}
	if at == l.Len() || !bytes.Equal(l.key(at), key) {
		return nil, false
	}
	return l.body(at)
}

// layerOf returns the one of some successive layers in which the row with a number was put, or nil. Numbers wrap around.
func layerOf(layers []*Layer, number uint32) *Layer {
	if len(layers) == 0 {
		return nil
	}
	first := layers[0].numbers.from
	after := sort.Search(len(layers), func(i int) bool { return layers[i].numbers.from-first > number-first })
	if l := layers[after-1]; number-l.numbers.from < l.numbers.count {
		return l
	}
	return nil
}
