// SPDX-License-Identifier: Apache-2.0

// Package expiryqueue is a priority queue of keys by due time. If few keys share a time, as with the ends of sessions,
// each key has an entry in a heap. If many do, as with the end of a window, they are stored together on a page, and
// sorted only when they are taken.
package expiryqueue

import (
	"bytes"
	"math"
	"slices"
)

// MostBytes is the size of a Queue above which the caller must call Cut, because offsets in a page have 32 bits.
const MostBytes = 1 << 30

// Ahead is the maximum number of keys that Take passes to its prefetch function in one call.
const Ahead = 64

const (
	entryBytes = 40 // including its share of the heap's spare capacity
	chunkBytes = 4 << 10
	crowd      = 32 // number of keys at which a time gets a page
	tallyBits  = 6
)

// A Queue holds encoded keys by time. The zero value is empty.
type Queue struct {
	queue   queue
	pages   map[int64]*page
	tallies [1 << tallyBits]struct{ time, keys int64 } // keys per recent time, to find the times that need a page
	bytes   int64
	chunk   []byte   // shared memory into which the keys of new entries are copied
	taken   [][]byte // reused
}

// Bytes returns the queue's memory.
func (a *Queue) Bytes() int64 { return a.bytes }

// Add adds a copy of key.
func (a *Queue) Add(time int64, key []byte) {
	if p := a.pages[time]; p != nil {
		a.bytes += p.add(key)
		return
	}
	a.addEntry(time, key)
	t := &a.tallies[uint64(time)*0x9e3779b97f4a7c15>>(64-tallyBits)]
	if t.time != time {
		t.time, t.keys = time, 0
	}
	if t.keys++; t.keys >= crowd {
		a.addPage(time, &page{})
	}
}

func (a *Queue) addEntry(time int64, key []byte) {
	if len(key) >= len(a.chunk) {
		a.chunk = make([]byte, max(len(key), chunkBytes))
	}
	n := copy(a.chunk, key)
	a.queue.heap.push(entry{time, a.chunk[:n:n]})
	a.chunk = a.chunk[n:]
	a.bytes += entryBytes + int64(n)
}

func (a *Queue) addPage(time int64, p *page) {
	if a.pages == nil {
		a.pages = map[int64]*page{}
	}
	a.pages[time] = p
	a.queue.heap.push(entry{time: time})
	a.bytes += p.bytes()
}

func (a *Queue) bytesOf(e entry) int64 {
	if e.key == nil {
		return a.pages[e.time].bytes()
	}
	return entryBytes + int64(len(e.key))
}

// Due reports whether any key is due at or before the given time.
func (a *Queue) Due(to int64) bool {
	e := a.queue.first()
	return e != nil && e.time <= to
}

// First returns the earliest time, math.MaxInt64 if there is none.
func (a *Queue) First() int64 {
	if e := a.queue.first(); e != nil {
		return e.time
	}
	return math.MaxInt64
}

// Count returns the number of keys that are due at or before the given time, including duplicates.
func (a *Queue) Count(to int64) int {
	n := a.countFrom(0, to)
	for _, e := range a.queue.front[a.queue.gone:] {
		if e.time > to {
			break
		}
		n += a.keysOf(e)
	}
	return n
}

func (a *Queue) countFrom(i int, to int64) int {
	h := a.queue.heap
	if i >= len(h) || h[i].time > to {
		return 0
	}
	return a.keysOf(h[i]) + a.countFrom(2*i+1, to) + a.countFrom(2*i+2, to)
}

func (a *Queue) keysOf(e entry) int {
	if e.key == nil {
		return a.pages[e.time].n
	}
	return 1
}

// Take removes the earliest time, and calls fn once for each of its distinct keys, in key order. fn may keep the key,
// and may call Add and Cut. The other callback is for prefetching: it receives most keys in batches, shortly before fn
// does. A batch may include keys that only a later Take passes to fn.
func (a *Queue) Take(soon func(keys [][]byte), fn func(time int64, key []byte)) {
	a.announce(soon)
	time, keys := a.queue.first().time, a.taken[:0]
	for a.Due(time) {
		e := a.queue.pop()
		if a.bytes -= a.bytesOf(e); e.key != nil {
			keys = append(keys, e.key)
		}
	}
	a.taken = keys
	if p := a.pages[time]; p != nil {
		delete(a.pages, time)
		for _, key := range keys {
			p.add(key)
		}
		a.taken = slices.Grow(keys[:0], Ahead)
		p.each(a.taken, soon, func(key []byte) { fn(time, key) })
		return
	}
	if len(keys) > 1 {
		slices.SortFunc(keys, bytes.Compare)
		keys = slices.CompactFunc(keys, bytes.Equal)
	}
	for _, key := range keys {
		fn(time, key)
	}
}

// announce passes the keys of the earliest entries to the prefetch function, unless it has done so already.
func (a *Queue) announce(soon func([][]byte)) {
	for some := range slices.Chunk(a.queue.advance(Ahead/2), Ahead) {
		a.taken = a.taken[:0]
		for _, e := range some {
			if e.key != nil && a.pages[e.time] == nil {
				a.taken = append(a.taken, e.key)
			}
		}
		soon(a.taken)
	}
}

// Cut keeps the earliest times that fit into limit bytes. It returns the first time that it has dropped, if there is one.
func (a *Queue) Cut(limit int64) (from int64, ok bool) {
	entries, pages := a.queue.sorted(), a.pages
	over := slices.IndexFunc(entries, func(e entry) bool {
		limit -= a.bytesOf(e)
		return limit < 0
	})
	if over < 0 {
		return 0, false
	}
	*a, from = Queue{queue: queue{heap: make(heap, 0, over)}}, entries[over].time
	for i := 0; entries[i].time < from; i++ {
		if e := entries[i]; e.key == nil {
			a.addPage(e.time, pages[e.time])
		} else {
			a.addEntry(e.time, e.key)
		}
	}
	return from, true
}
