// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"cmp"
	"runtime"
	"sync"
	"unsafe"
)

// Gifts counts the memory of fetches that a program has got in place of copies of their keys and values. Such memory
// belongs to the garbage collector, and a program that keeps one value keeps the whole fetch. So gifts begin small, grow
// with what the collector has freed, and stop when some of them outlive later ones. The zero value is ready.
type Gifts struct {
	mu    sync.Mutex
	held  int64   // bytes that are given and not freed
	kept  int64   // of those, in gifts that are overtaken
	freed int64   // ever
	done  []*gift // in the order in which the engine has returned them
}

// A gift is one allocation.
type gift struct {
	bytes int64
	state giftState
}

type giftState uint8

const (
	inUse     giftState = iota // by the engine
	returned                   // it is in Gifts.done
	overtaken                  // one that was returned later is freed, so the program keeps this one
	freed
)

// trusted is the part of the bound that may be held before anything is freed, and that the program may keep.
const trusted = 16

// Held returns the bytes that were given and are not freed yet.
func (g *Gifts) Held() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.held
}

// Give reports whether the memory of a loan is never used again, so that the records of a topic in it need no copies.
// It makes that so, unless too much of bound bytes is held, or other topics would lose more by it than this one gains.
// The caller has a share of l, which may be nil.
func (g *Gifts) Give(l *Loan, topic string, bound int64) bool {
	if l == nil {
		return false
	}
	fetch := cmp.Or(l.packed, l)
	if fetch.topics == nil || fetch.topics[topic] <= len(fetch.memory[0])/3 {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !l.given && (g.kept >= bound/trusted || g.held >= min(bound, bound/trusted+g.freed)) {
		return false
	}
	g.hold(fetch) // short batches are often not compressed, and stay in it
	g.hold(l)
	return true
}

// hold makes gifts of a loan's memory. g.mu is held.
func (g *Gifts) hold(l *Loan) {
	if l.given {
		return
	}
	gifts := make([]*gift, len(l.memory))
	for i, memory := range l.memory {
		gifts[i] = &gift{bytes: int64(cap(memory))}
		g.held += gifts[i].bytes
		runtime.AddCleanup(unsafe.SliceData(memory), g.free, gifts[i])
	}
	l.given, l.free = true, func() { g.noteReturned(gifts) }
}

func (g *Gifts) noteReturned(gifts []*gift) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, x := range gifts {
		if x.state == inUse {
			x.state, g.done = returned, append(g.done, x)
		}
	}
}

// free notes that the collector has freed a gift. It tells of those of one cycle in any order, so some count as kept for a moment.
func (g *Gifts) free(x *gift) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for x.state == returned {
		first := g.done[0]
		g.done[0], g.done = nil, g.done[1:]
		first.state, g.kept = overtaken, g.kept+first.bytes
	}
	if x.state == overtaken {
		g.kept -= x.bytes
	}
	x.state, g.held, g.freed = freed, g.held-x.bytes, g.freed+x.bytes
}
