// SPDX-License-Identifier: Apache-2.0

// Package gctune adjusts GOGC and the memory limit of Go's garbage collector after each collection cycle.
//
// A cycle takes a fixed time, plus time for each pointer that it follows. Most of the engine's bytes contain no
// pointers, so they cost a cycle nothing, but GOGC counts them too. No constant GOGC suits all heaps: a low one
// collects a small heap all the time, and a high one lets a large heap grow to several times its size for no gain. The
// settings affect the whole process, so only main programs use this package.
package gctune

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

const (
	// maxPercent is the GOGC for a heap that is small or full of pointers.
	maxPercent = 400
	// minPercent keeps the number of cycles low while a large heap grows.
	minPercent = 25
	// usualHeadroom is how many bytes of garbage may pile up between cycles. It makes their fixed cost negligible.
	usualHeadroom = 64 << 20
	// usualHeap shrinks that headroom as the live heap grows, so that their sum stays within this size. A program with
	// much state processes records more slowly, so it can afford more cycles per record.
	usualHeap = 176 << 20
)

// percent returns the GOGC for a heap with the given numbers of live bytes and of bytes that a cycle must scan.
func percent(live, scanned uint64) int {
	usual := min(usualHeadroom, usualHeap-min(live, usualHeap))
	headroom := max(usual, scanned*maxPercent/100)
	return int(min(max(headroom*100/max(live, 1), minPercent), maxPercent))
}

// Tune recomputes GOGC after each cycle, until the program sets GOGC itself or calls the returned function, which
// restores the old value. Tune does nothing if GOGC is set in the environment.
func Tune() (stop func()) {
	swap := func(to int64) int64 { return int64(debug.SetGCPercent(int(to))) }
	return manage("GOGC", swap, maxPercent, func() int64 {
		return int64(percent(read("/gc/heap/live:bytes"), read("/gc/scan/total:bytes")))
	})
}

// Limit sets the memory limit, until the program sets the limit itself or calls the returned function, which restores
// the old value. Limit does nothing if GOMEMLIMIT is set in the environment.
//
// If the live heap exceeds the limit, the garbage collector runs continuously, takes half of the CPUs and frees
// nothing. That happens with in-memory stores, or when the program holds much data of its own. So Limit keeps the limit
// at least a quarter above the live heap.
func Limit(bytes int64) (stop func()) {
	return manage("GOMEMLIMIT", debug.SetMemoryLimit, bytes, func() int64 {
		return max(bytes, int64(read("/gc/heap/live:bytes"))*(100+minPercent)/100)
	})
}

func read(metric string) uint64 {
	s := []metrics.Sample{{Name: metric}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// manage controls one garbage collector setting, unless the environment variable is set. It sets the initial value
// immediately. After each cycle it calls the function next for a new value.
func manage(variable string, swap func(int64) int64, first int64, next func() int64) (stop func()) {
	if os.Getenv(variable) != "" {
		return func() {}
	}
	t := &tuner{swap: swap, next: next, last: first}
	before := swap(first)
	t.awaitCycle()
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.set(before)
		t.ended = true
	}
}

// A tuner manages one setting of the garbage collector.
type tuner struct {
	swap func(to int64) (was int64)
	next func() int64

	mu    sync.Mutex
	last  int64 // the value that the tuner has set
	ended bool
}

// awaitCycle allocates a garbage object whose cleanup runs after the next cycle. The object contains a pointer, so that
// the allocator does not batch it with other tiny objects.
func (t *tuner) awaitCycle() { runtime.AddCleanup(new(*byte), (*tuner).adjust, t) }

func (t *tuner) adjust() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.set(t.next()); !t.ended {
		t.awaitCycle()
	}
}

// set changes the setting. If the program has changed the setting itself since the last call, the program's value stays
// and the tuner stops.
func (t *tuner) set(to int64) {
	if t.ended {
		return
	}
	if was := t.swap(to); was != t.last {
		t.swap(was)
		t.ended = true
	}
	t.last = to
}
