// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"cmp"
	"runtime"
	"sync/atomic"
	"unsafe"
)

// Gifts counts the memory of fetches that a program has got in place of copies of their keys and values. Such memory
// belongs to the garbage collector. A program that keeps one value keeps the whole fetch, so gifts begin small, grow
// with the memory that the collector has freed, and have a bound. The zero value is ready.
type Gifts struct {
	held, freed atomic.Int64 // bytes
}

// firstGifts is the part of the bound that may be held before the collector has freed anything.
const firstGifts = 16

// Held returns the bytes that were given and are not freed yet.
func (g *Gifts) Held() int64 { return g.held.Load() }

// Give reports whether the memory of a loan is never used again, so that the records of a topic in it need no copies.
// It makes that so, unless bound bytes are held already, or other topics would lose more by it than this one gains.
// The caller has a share of l, which may be nil.
func (g *Gifts) Give(l *Loan, topic string, bound int64) bool {
	if l == nil {
		return false
	}
	fetch := cmp.Or(l.packed, l)
	switch {
	case fetch.topics[topic] <= fetch.bytes/3:
		return false
	case l.given.Load():
		return true
	case g.held.Load() >= min(bound, bound/firstGifts+g.freed.Load()):
		return false
	}
	g.hold(fetch) // short batches are often not compressed, and stay in it
	g.hold(l)
	return true
}

func (g *Gifts) hold(l *Loan) {
	if l.given.Swap(true) {
		return
	}
	for _, memory := range l.memory {
		g.held.Add(int64(cap(memory)))
		runtime.AddCleanup(unsafe.SliceData(memory), g.free, int64(cap(memory)))
	}
}

func (g *Gifts) free(bytes int64) {
	g.freed.Add(bytes)
	g.held.Add(-bytes)
}
