// SPDX-License-Identifier: Apache-2.0

// Package duequeue keeps keys in memory in the order in which they fall due: by time, then by their bytes.
//
// New keys are appended to a list. The list is sorted only when its first key is taken, and becomes a run. So all keys
// of a window are sorted together, and leave from consecutive memory.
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

// An Index holds keys with their times. A key may be in it several times. The zero Index is empty.
type Index struct {
	fresh  run // in the order of their arrival
	least  int // position of the first of fresh
	runs   runs
	spare  *run // an empty run, or nil
	len    int
	sorted int64 // memory of runs and spare
	filter filter
}

// Len returns the number of keys.
func (x *Index) Len() int { return x.len }

// Bytes returns the memory of the index. The caller keeps it below 4 GiB.
func (x *Index) Bytes() int64 { return x.fresh.bytes() + x.sorted + x.filter.bytes() }

// Add adds a copy of key.
func (x *Index) Add(at int64, key []byte) {
	if x.filter.full() {
		x.filter.reset(x.len)
		for _, key := range x.All() {
			x.filter.add(key)
		}
	}
	x.filter.add(key)
	f := &x.fresh
	f.add(at, key)
	if last := len(f.ends) - 1; last == 0 || bytes.Compare(f.entry(last), f.entry(x.least)) < 0 {
		x.least = last
	}
	x.len++
}

// Shrink frees the memory of keys that have left, and that which is kept for later ones. After a sort, each can be as
// much as the memory in use.
func (x *Index) Shrink() {
	x.fresh.shrink()
	x.spare, x.sorted = nil, 0
	for _, r := range x.runs {
		r.shrink()
		x.sorted += r.bytes()
	}
}

// Lacks reports whether key is certainly not in the index. It does for most keys that were never added.
func (x *Index) Lacks(key []byte) bool { return x.filter.lacks(key) }

// FirstTime returns the time of the first key. The index must have one.
func (x *Index) FirstTime() int64 {
	if x.freshIsFirst() {
		return timeOf(x.fresh.entry(x.least))
	}
	return timeOf(x.runs[0].first())
}

// First returns the first key, valid until the index changes. The index must have one.
func (x *Index) First() (at int64, key []byte) {
	e := x.firstRun().first()
	return timeOf(e), e[timeLen:]
}

// Later returns a guess of the keys that follow the first n, as of each use. The index must have a key then.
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

// Coming fills keys with a guess of the first keys, and returns the part that it has filled.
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
		x.sorted -= x.spare.bytes()
	}
	x.spare = r
}

// All returns the keys with their times, in no order.
func (x *Index) All() iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		for _, r := range append(runs{&x.fresh}, x.runs...) {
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

// List returns the keys as they are now.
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

func (x *Index) freshIsFirst() bool {
	return len(x.fresh.ends) > 0 && (len(x.runs) == 0 || bytes.Compare(x.fresh.entry(x.least), x.runs[0].first()) < 0)
}

// firstRun returns the sorted run that has the first key.
func (x *Index) firstRun() *run {
	if x.freshIsFirst() {
		x.sortFresh()
	}
	return x.runs[0]
}

// sortFresh moves the fresh keys to a run.
func (x *Index) sortFresh() {
	f := &x.fresh
	room := keysort.NewRoom()
	defer room.Free()
	items := keysort.Numbered(room.For(len(f.ends)), len(f.ends))
	r := x.emptyRun(len(f.ends), len(f.data))
	for _, it := range keysort.Sort(items, func(i uint32) []byte { return f.entry(int(i)) }) {
		r.data = append(r.data, f.entry(int(it.Index))...)
		r.ends = append(r.ends, uint32(len(r.data)))
	}
	f.data, f.ends = f.data[:0], f.ends[:0]
	heap.Push(&x.runs, r)
}

// emptyRun returns a run with room for n entries of size bytes together: the spare one, unless it is much larger.
func (x *Index) emptyRun(n, size int) *run {
	r := x.spare
	if x.spare = nil; r != nil {
		x.sorted -= r.bytes()
	}
	if r == nil || cap(r.data) > 4*size+256 {
		r = &run{}
	}
	*r = run{data: slices.Grow(r.data[:0], size), ends: slices.Grow(r.ends[:0], n)}
	x.sorted += r.bytes()
	return r
}

// An entry is a time in 8 bytes, whose sign bit is turned so that entries compare as bytes, and a key.
const (
	timeLen = 8
	signBit = 1 << 63
)

func timeOf(entry []byte) int64 { return int64(binary.BigEndian.Uint64(entry) ^ signBit) }

// A run is a list of entries.
type run struct {
	data  []byte
	ends  []uint32 // of each entry in data
	taken int      // so many entries were removed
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

// shrink copies the entries that are left, if they take less than half of the memory.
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
