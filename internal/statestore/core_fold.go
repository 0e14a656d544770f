// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sys/keysort"
)

// A fold compacts changelog records during a restore: it collects them, and returns the last record of each key, in key
// order. It appends records as they come and sorts them at the end. That is cheap, because a changelog consists of one
// sorted run per commit. A hash table would cost a CPU cache miss per record.
type fold struct {
	rows      WriteBuffer // only the fields recs and data are used
	sortedLen int         // this many records at the start of rows are sorted, without duplicate keys
	marks     []byte      // the store's time metadata, as stored under marksKey; nil if there is none
	added     int64       // bytes of all records added, including replaced ones
}

// add appends a record. It keeps none of its slices.
func (f *fold) add(c Change) {
	l := &f.rows
	if n := l.Len(); f.sortedLen == n && (n == 0 || bytes.Compare(l.key(n-1), c.Key) < 0) {
		f.sortedLen++
	}
	r := bufferRec{off: len(l.data), klen: uint32(len(c.Key)), vlen: tombstone}
	if c.Value != nil {
		r.vlen = int32(len(c.Value))
	}
	l.recs = append(grow(l.recs, 1), r)
	l.data = append(grow(l.data, len(c.Key)+stampLen+len(c.Value)), c.Key...)
	l.data = binary.BigEndian.AppendUint64(l.data, uint64(c.Timestamp))
	l.data = append(l.data, c.Value...)
	f.added += int64(r.size())
}

// grow returns s with capacity for n more elements. It doubles the capacity, since append grows large slices by less
// and copies them more often.
func grow[E any](s []E, n int) []E {
	if cap(s)-len(s) >= n {
		return s
	}
	return slices.Grow(s, max(n, len(s), 1024))
}

// size returns the memory in use.
func (f *fold) size() int64 {
	return int64(len(f.rows.data)) + int64(f.rows.Len())*int64(unsafe.Sizeof(bufferRec{}))
}

// sort leaves the last record of each key, in key order.
func (f *fold) sort() {
	if f.sortedLen < f.rows.Len() {
		f.sortWithout(nil)
	}
}

// sortWithout is like sort, but also drops the records for which the given function returns true. The function may be
// nil.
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
	sorted := WriteBuffer{recs: make([]bufferRec, 0, len(last)), data: make([]byte, 0, size)}
	for _, it := range last {
		sorted.add(l, int(it.Index))
	}
	l.recs, l.data, f.sortedLen = sorted.recs, sorted.data, sorted.Len()
}

// buffer returns the folded records as a write buffer, and empties the fold.
func (f *fold) buffer() *WriteBuffer {
	f.sort()
	l := &WriteBuffer{recs: f.rows.recs, data: f.rows.data}
	if f.marks != nil { // the time metadata sorts before all rows
		l.recs = slices.Insert(l.recs, 0, bufferRec{
			off: len(l.data), klen: uint32(len(marksKey)), vlen: int32(len(f.marks) - stampLen),
		})
		l.data = append(append(l.data, marksKey...), f.marks...)
	}
	*f = fold{}
	return l
}
