// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sys/keysort"
)

// A fold collects changelog records and returns the last one of each key, in key order. It appends them
// as they come and sorts at the end: a changelog consists of one sorted run per commit, and a hash
// table would cost a cache miss per record.
type fold struct {
	rows  Layer  // only recs and data
	tidy  int    // the first so many rows are sorted, each key once
	marks []byte // the value for marksKey, with its timestamp; nil: none
	added int64  // bytes of all records, also of the replaced ones
}

// add appends a record. It keeps none of its slices.
func (f *fold) add(c Change) {
	l := &f.rows
	if n := l.Len(); f.tidy == n && (n == 0 || bytes.Compare(l.key(n-1), c.Key) < 0) {
		f.tidy++
	}
	r := layerRec{off: len(l.data), klen: uint32(len(c.Key)), vlen: tombstone}
	if c.Value != nil {
		r.vlen = int32(len(c.Value))
	}
	l.recs = append(room(l.recs, 1), r)
	l.data = append(room(l.data, len(c.Key)+stampLen+len(c.Value)), c.Key...)
	l.data = binary.BigEndian.AppendUint64(l.data, uint64(c.Timestamp))
	l.data = append(l.data, c.Value...)
	f.added += int64(r.size())
}

// room returns s with capacity for n more. It doubles the capacity: append grows large slices by less,
// and copies them more often.
func room[E any](s []E, n int) []E {
	if cap(s)-len(s) >= n {
		return s
	}
	return slices.Grow(s, max(n, len(s), 1024))
}

// size returns the memory in use.
func (f *fold) size() int64 {
	return int64(len(f.rows.data)) + int64(f.rows.Len())*int64(unsafe.Sizeof(layerRec{}))
}

// sort leaves the last record of each key, in key order.
func (f *fold) sort() {
	if f.tidy < f.rows.Len() {
		f.sortWithout(nil)
	}
}

// sortWithout is sort, but leaves out the last records that needless, if any, returns true for.
func (f *fold) sortWithout(needless func(key []byte, removed bool) bool) {
	l := &f.rows
	items := keysort.Numbered(make([]keysort.Item, 2*l.Len()), l.Len())
	key := func(i uint32) []byte { return l.key(int(i)) }
	last := keysort.LastOfEach(keysort.Sort(items, key), key)
	if needless != nil {
		last = slices.DeleteFunc(last, func(it keysort.Item) bool { return needless(key(it.Index), l.recs[it.Index].vlen == tombstone) })
	}
	size := 0
	for _, it := range last {
		size += l.recs[it.Index].size()
	}
	sorted := Layer{recs: make([]layerRec, 0, len(last)), data: make([]byte, 0, size)}
	for _, it := range last {
		sorted.add(l, int(it.Index))
	}
	l.recs, l.data, f.tidy = sorted.recs, sorted.data, sorted.Len()
}

// layer returns the folded records and empties the fold.
func (f *fold) layer() *Layer {
	f.sort()
	l := &Layer{recs: f.rows.recs, data: f.rows.data}
	if f.marks != nil { // they sort before all rows
		l.recs = slices.Insert(l.recs, 0, layerRec{
			off: len(l.data), klen: uint32(len(marksKey)), vlen: int32(len(f.marks) - stampLen),
		})
		l.data = append(append(l.data, marksKey...), f.marks...)
	}
	*f = fold{}
	return l
}
