// SPDX-License-Identifier: Apache-2.0

// Package collector sets how much garbage Go's collector lets a program gather between two cycles.
//
// A cycle takes a fixed time, and more for each pointer that it follows. Go allows garbage in proportion to all live
// bytes. Most of the engine's have no pointers, so one factor either collects a small heap all the time, or lets a large
// one take several times its size for no gain. Only programs use this package: a library leaves the collector alone.
package collector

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

// Tune sets GOGC anew after each cycle, until stop restores it. If the environment has GOGC, it does nothing.
func Tune() (stop func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	t := &tuner{before: debug.SetGCPercent(mostPercent)}
	t.awaitCycle()
	return t.stop
}

type tuner struct {
	before int

	mu      sync.Mutex
	stopped bool // guarded by mu
}

// awaitCycle leaves garbage whose cleanup is called after the next cycle. An object with a pointer shares its place
// with no other.
func (t *tuner) awaitCycle() { runtime.AddCleanup(new(*byte), (*tuner).adjust, t) }

func (t *tuner) adjust() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}}
	metrics.Read(heap)
	debug.SetGCPercent(percent(heap[0].Value.Uint64(), heap[1].Value.Uint64()))
	t.awaitCycle()
}

func (t *tuner) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	debug.SetGCPercent(t.before)
}
