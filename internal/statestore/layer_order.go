// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"sync"

	"github.com/millrace/millrace/internal/sys/keysort"
)

// The layer of a journal has its rows in the order of Put. The changelog takes them so, and the shelf answers most
// lookups. Only the others and merges need the order of keys, and the rows of a short join window expire before either.

// A sortedLayer is the twin of such a layer, in key order. Both have the same data.
type sortedLayer struct {
	once  sync.Once
	layer *Layer
}

// inOrder returns the layer with its records in key order. Any goroutine may call it.
func (l *Layer) inOrder() *Layer {
	if l.sorted == nil {
		return l
	}
	return l.twin()
}

func (l *Layer) twin() *Layer {
	l.sorted.once.Do(func() { l.sorted.layer = l.sort() })
	return l.sorted.layer
}

func (l *Layer) sort() *Layer {
	twin := &Layer{
		recs: make([]layerRec, l.Len()), fresh: make([]bool, l.Len()), data: l.data,
		layout: l.layout, marks: l.marks, keepFrom: l.keepFrom, rows: l.rows, floor: l.floor,
	}
	first := copy(twin.recs, l.recs[:l.firstRow()]) // the marks share no prefix with the rows
	room := keysort.NewRoom()
	defer room.Free()
	items := keysort.Numbered(room.For(l.Len()), l.Len()-first)
	for i, it := range keysort.Sort(items, func(row uint32) []byte { return l.key(first + int(row)) }) {
		twin.recs[first+i], twin.fresh[first+i] = l.recs[first+int(it.Index)], l.fresh[first+int(it.Index)]
	}
	return twin
}

// sortedBytes returns the memory that the twin has or will have.
func (l *Layer) sortedBytes() int64 {
	if l.sorted == nil {
		return 0
	}
	return int64(l.Len()) * placeBytes
}

// allInOrder returns inOrder of each layer.
func allInOrder(layers []*Layer) []*Layer {
	sorted := make([]*Layer, len(layers))
	for i, l := range layers {
		sorted[i] = l.inOrder()
	}
	return sorted
}
