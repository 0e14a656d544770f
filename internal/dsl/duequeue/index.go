// SPDX-License-Identifier: Apache-2.0

// Package duequeue is an in-memory priority queue of keys, ordered by due time and then by their bytes.
//
// New keys are appended to an unsorted list. That list is sorted only when its smallest key is needed. It then becomes
// a sorted run, and a heap merges the runs. So all keys of a window are sorted in one go, and are read from consecutive
// memory.
package duequeue

import (
	"bytes"
	"container/heap"
	"encoding/binary"
	"iter"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sys/keysort"
)

// An Index is a queue of keys with their due times. It may contain a key several times. The zero Index is empty.
type Index struct {
	unsorted    run // new keys, in insertion order
	least       int // position of the smallest entry in unsorted
	runs        runs
	spare       *run // an empty run for reuse, or nil
	len         int
	sortedBytes int64 // bytes used by runs and spare
	filter      filter
}

// Len returns the number of keys.
func (x *Index) Len() int { return x.len }

// Bytes returns the memory use of the index. The caller must keep it below 4 GiB.
func (x *Index) Bytes() int64 { return x.unsorted.bytes() + x.sortedBytes + x.filter.bytes() }

// Add adds a copy of key.
func (x *Index) Add(at int64, key []byte) {
	if x.filter.full() {
		x.filter.reset(x.len)
		for _, key := range x.All() {
			x.filter.add(key)
		}
	}
	x.filter.add(key)
	f := &x.unsorted
	f.add(at, key)
	if last := len(f.ends) - 1; last == 0 || bytes.Compare(f.entry(last), f.entry(x.least)) < 0 {
		x.least = last
	}
	x.len++
}

// Shrink frees the memory of removed keys, and spare capacity. After a sort, either can be as large as the memory in
// use.
func (x *Index) Shrink() {
	x.unsorted.shrink()
	x.spare, x.sortedBytes = nil, 0
	for _, r := range x.runs {
		r.shrink()
		x.sortedBytes += r.bytes()
	}
}

// Lacks reports whether key is certainly not in the index. It returns true for most keys that were never added.
func (x *Index) Lacks(key []byte) bool { return x.filter.lacks(key) }

// FirstTime returns the time of the first key. The index must not be empty.
func (x *Index) FirstTime() int64 {
	if x.unsortedIsFirst() {
		return timeOf(x.unsorted.entry(x.least))
	}
	return timeOf(x.runs[0].first())
}

// First returns the first key, which is valid until the index changes. The index must not be empty.
func (x *Index) First() (at int64, key []byte) {
	e := x.firstRun().first()
	return timeOf(e), e[timeLen:]
}

// Later returns an iterator over the keys that probably follow the first n. The iterator looks at the index anew each
// time that it runs, and the index must not be empty then.
func (x *Index) Later(n int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		r := x.firstRun()
		for i := r.taken + n; i < len(r.ends); i++ {
			if !yield(r.entry(i)[timeLen:]) {
				return
			}
		}
	}
}

// Coming fills keys with the keys that probably come first, and returns the filled part.
func (x *Index) Coming(keys [][]byte) [][]byte {
	r := x.firstRun()
	keys = keys[:min(len(keys), len(r.ends)-r.taken)]
	for i := range keys {
		keys[i] = r.entry(r.taken + i)[timeLen:]
	}
	return keys
}

// RemoveFirst removes the key that First returns.
func (x *Index) RemoveFirst() {
	r := x.firstRun()
	x.len--
	if r.taken++; r.taken < len(r.ends) {
		heap.Fix(&x.runs, 0)
		return
	}
	heap.Pop(&x.runs)
	if x.spare != nil {
		x.sortedBytes -= x.spare.bytes()
	}
	x.spare = r
}

// All returns the keys with their times, in no order.
func (x *Index) All() iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		for _, r := range append(runs{&x.unsorted}, x.runs...) {
			for i := r.taken; i < len(r.ends); i++ {
				if e := r.entry(i); !yield(timeOf(e), e[timeLen:]) {
					return
				}
			}
		}
	}
}

// A List is a copy of the keys of an index, in no order.
type List struct{ keys run }

// List returns a snapshot of the keys.
func (x *Index) List() *List {
	l := &List{run{ends: make([]uint32, 0, x.len)}}
	for at, key := range x.All() {
		l.keys.add(at, key)
	}
	return l
}

// Len returns the number of keys that the list began with.
func (l *List) Len() int { return len(l.keys.ends) }

// Take removes a key and returns it with its time. ok is false if none is left.
func (l *List) Take() (at int64, key []byte, ok bool) {
	if l.keys.taken == l.Len() {
		return 0, nil, false
	}
	e := l.keys.first()
	l.keys.taken++
	return timeOf(e), e[timeLen:], true
}

func (x *Index) unsortedIsFirst() bool {
	return len(x.unsorted.ends) > 0 && (len(x.runs) == 0 || bytes.Compare(x.unsorted.entry(x.least), x.runs[0].first()) < 0)
}

// firstRun returns the sorted run that contains the first key.
func (x *Index) firstRun() *run {
	if x.unsortedIsFirst() {
		x.sortNew()
	}
	return x.runs[0]
}

// sortNew sorts the unsorted keys into a new run.
func (x *Index) sortNew() {
	f := &x.unsorted
	scratch := keysort.NewScratch()
	defer scratch.Free()
	items := keysort.Numbered(scratch.For(len(f.ends)), len(f.ends))
	r := x.emptyRun(len(f.ends), len(f.data))
	for _, it := range keysort.Sort(items, func(i uint32) []byte { return f.entry(int(i)) }) {
		r.data = append(r.data, f.entry(int(it.Index))...)
		r.ends = append(r.ends, uint32(len(r.data)))
	}
	f.data, f.ends = f.data[:0], f.ends[:0]
	heap.Push(&x.runs, r)
}

// emptyRun returns a run with capacity for n entries and the given total size in bytes. It reuses the spare run, unless
// that is much larger.
func (x *Index) emptyRun(n, size int) *run {
	r := x.spare
	if x.spare = nil; r != nil {
		x.sortedBytes -= r.bytes()
	}
	if r == nil || cap(r.data) > 4*size+256 {
		r = &run{}
	}
	*r = run{data: slices.Grow(r.data[:0], size), ends: slices.Grow(r.ends[:0], n)}
	x.sortedBytes += r.bytes()
	return r
}

// An entry is an 8-byte time followed by a key. The time's sign bit is flipped, so that entries can be compared as
// bytes.
const (
	timeLen = 8
	signBit = 1 << 63
)

func timeOf(entry []byte) int64 { return int64(binary.BigEndian.Uint64(entry) ^ signBit) }

// A run is a list of entries.
type run struct {
	data  []byte
	ends  []uint32 // the end of each entry in data
	taken int      // number of entries removed from the front
}

func (r *run) add(at int64, key []byte) {
	r.data = append(binary.BigEndian.AppendUint64(r.data, uint64(at)^signBit), key...)
	r.ends = append(r.ends, uint32(len(r.data)))
}

func (r *run) entry(i int) []byte {
	if i == 0 {
		return r.data[:r.ends[0]]
	}
	return r.data[r.ends[i-1]:r.ends[i]]
}

func (r *run) first() []byte { return r.entry(r.taken) }

// shrink reallocates the remaining entries if they use less than half of the capacity.
func (r *run) shrink() {
	from := uint32(0)
	if r.taken > 0 {
		from = r.ends[r.taken-1]
	}
	if 2*len(r.data[from:]) >= cap(r.data) {
		return
	}
	*r = run{data: append([]byte(nil), r.data[from:]...), ends: append([]uint32(nil), r.ends[r.taken:]...)}
	for i := range r.ends {
		r.ends[i] -= from
	}
}

func (r *run) bytes() int64 {
	return int64(unsafe.Sizeof(*r)) + int64(cap(r.data)) + 4*int64(cap(r.ends))
}

// runs is a heap of sorted runs, by their first entries.
type runs []*run

func (h runs) Len() int           { return len(h) }
func (h runs) Less(i, j int) bool { return bytes.Compare(h[i].first(), h[j].first()) < 0 }
func (h runs) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *runs) Push(r any)        { *h = append(*h, r.(*run)) }

func (h *runs) Pop() any {
	last := len(*h) - 1
	r := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return r
}
