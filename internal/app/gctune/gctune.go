// SPDX-License-Identifier: Apache-2.0

// Package gctune sets how much garbage Go's collector lets a program gather between two cycles.
//
// A cycle takes a fixed time, and more for each pointer that it follows. Go allows garbage in proportion to all live
// bytes. Most of the engine's have no pointers, so one factor either collects a small heap all the time, or lets a large
// one take several times its size for no gain. Only programs use this package: a library leaves the collector alone.
package gctune

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

const (
	// mostPercent is the GOGC of a heap that is small, or full of pointers.
	mostPercent = 400
	// leastPercent keeps the number of cycles low while a large heap grows.
	leastPercent = 25
	// usualRoom is the garbage, in bytes, that makes the fixed time of a cycle negligible.
	usualRoom = 64 << 20
	// usualHeap is the size to which that garbage may fill the heap. A program with so much state spends longer on a
	// record, so the same cycles are a smaller part of its time.
	usualHeap = 176 << 20
)

// percent returns the GOGC for a heap of live bytes, of which a cycle has to scan some.
func percent(live, scanned uint64) int {
	usual := min(usualRoom, usualHeap-min(live, usualHeap))
	room := max(usual, scanned*mostPercent/100)
	return int(min(max(room*100/max(live, 1), leastPercent), mostPercent))
}

// Tune sets GOGC anew after each cycle, until stop restores it or the program sets its own. If the environment has GOGC,
// it does nothing.
func Tune() (stop func()) {
	swap := func(to int64) int64 { return int64(debug.SetGCPercent(int(to))) }
	return keep("GOGC", swap, mostPercent, func() int64 {
		return int64(percent(read("/gc/heap/live:bytes"), read("/gc/scan/total:bytes")))
	})
}

// Limit sets the limit of the heap, until stop restores it or the program sets its own. If the environment has GOMEMLIMIT,
// it does nothing.
//
// Above its limit the collector runs without a break, takes half of the processors and frees nothing. That happens with stores
// in memory, or with large data of the program's own. So the limit stays a quarter above the live heap.
func Limit(bytes int64) (stop func()) {
	return keep("GOMEMLIMIT", debug.SetMemoryLimit, bytes, func() int64 {
		return max(bytes, int64(read("/gc/heap/live:bytes"))*(100+leastPercent)/100)
	})
}

func read(metric string) uint64 {
	s := []metrics.Sample{{Name: metric}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// keep sets a setting of the collector to first, and to next after each cycle, unless the environment has the variable.
func keep(variable string, swap func(int64) int64, first int64, next func() int64) (stop func()) {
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

// A tuner keeps one setting of the collector.
type tuner struct {
	swap func(to int64) (was int64)
	next func() int64

	mu    sync.Mutex
	last  int64 // the value that the tuner has set
	ended bool
}

// awaitCycle leaves garbage whose cleanup is called after the next cycle. An object with a pointer shares its place
// with no other.
func (t *tuner) awaitCycle() { runtime.AddCleanup(new(*byte), (*tuner).adjust, t) }

func (t *tuner) adjust() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.set(t.next()); !t.ended {
		t.awaitCycle()
	}
}

// set changes the setting. If the program has changed it since the last call, its value stays and the tuner ends.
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
