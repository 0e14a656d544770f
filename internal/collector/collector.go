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
	before := debug.SetGCPercent(mostPercent)
	return afterEachCycle(func() {
		debug.SetGCPercent(percent(read("/gc/heap/live:bytes"), read("/gc/scan/total:bytes")))
	}, func() { debug.SetGCPercent(before) })
}

// Limit sets the limit of the heap, until stop restores it. If the environment has GOMEMLIMIT, it does nothing.
//
// Above its limit the collector runs without a break, takes half of the processors and frees nothing. That happens with stores
// in memory, or with large data of the program's own. So the limit stays a quarter above the live heap.
func Limit(bytes int64) (stop func()) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	before := debug.SetMemoryLimit(bytes)
	return afterEachCycle(func() {
		debug.SetMemoryLimit(max(bytes, int64(read("/gc/heap/live:bytes"))*(100+leastPercent)/100))
	}, func() { debug.SetMemoryLimit(before) })
}

func read(metric string) uint64 {
	s := []metrics.Sample{{Name: metric}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// afterEachCycle calls set after each cycle, until stop calls restore.
func afterEachCycle(set, restore func()) (stop func()) {
	t := &tuner{set: set, restore: restore}
	t.awaitCycle()
	return t.stop
}

type tuner struct {
	set, restore func()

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
	t.set()
	t.awaitCycle()
}

func (t *tuner) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.restore()
}
