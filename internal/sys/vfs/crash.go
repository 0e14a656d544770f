// SPDX-License-Identifier: Apache-2.0

package vfs

import (
	"maps"
	"math/rand/v2"
)

const sectorSize = 512

// CrashMem is an in-memory disk for crash tests. It tracks which changes were synced, so that Crash can produce a state
// that a real disk might have after a crash. Each change takes extra memory until it is synced. All methods are safe
// for concurrent use.
type CrashMem struct{ Mem }

// NewCrashMem returns an empty disk.
func NewCrashMem() *CrashMem {
	return &CrashMem{Mem{root: newDir(), locks: map[string]bool{}, crashes: true}}
}

// OnEffect registers fn to be called after each change of the disk, with the change's number, counted from 1. Each
// write, truncation, sync, creation, removal and rename is one change. fn runs on the goroutine that made the change,
// with no lock held, so it may call Crash. Call OnEffect before the disk is used.
func (m *CrashMem) OnEffect(fn func(n int)) { m.hook = fn }

// Crash returns a disk as it might be found after a crash at this moment. m is not affected.
//
// Synced changes survive. Each unsynced write is independently kept, dropped, cut short, or kept only in some of its
// 512-byte sectors. A file may have its new length but not its data, which then reads as zeros. Each creation, rename
// and removal in a directory that was not synced is independently kept or lost. Only rng decides, so the same state and
// seed give the same disk.
func (m *CrashMem) Crash(rng *rand.Rand) *CrashMem {
	c := &crash{rng: rng, nodes: map[*node]*node{}, dirs: map[*node]map[string]*node{}}
	switch rng.IntN(6) {
	case 0:
		c.keepAll = true
	case 1:
		c.dropAll = true
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, mv := range m.moves {
		if !c.keep() {
			continue
		}
		for _, p := range mv.parts {
			set(c.entries(p.dir), p.name, p.to)
		}
	}
	after := NewCrashMem()
	after.root = c.clone(m.root)
	return after
}

// A crash is one choice of what survives.
type crash struct {
	rng              *rand.Rand
	keepAll, dropAll bool
	nodes            map[*node]*node            // clones
	dirs             map[*node]map[string]*node // the surviving entries of each directory
}

func (c *crash) keep() bool { return !c.dropAll && (c.keepAll || c.rng.IntN(2) == 0) }

func (c *crash) entries(dir *node) map[string]*node {
	if c.dirs[dir] == nil {
		c.dirs[dir] = maps.Clone(dir.durable)
	}
	return c.dirs[dir]
}

func (c *crash) clone(n *node) *node {
	if done := c.nodes[n]; done != nil {
		return done
	}
	if n.entries == nil {
		f := &node{content: *n.replay(c.apply), mtime: n.mtime}
		c.nodes[n] = f
		return f
	}
	d := newDir()
	c.nodes[n] = d
	entries := c.entries(n)
	for _, name := range sortedKeys(entries) {
		child := c.clone(entries[name])
		d.entries[name], d.durable[name] = child, child
	}
	return d
}

// apply keeps, drops or tears one edit.
func (c *crash) apply(f *content, e *edit, wrote []byte) {
	switch {
	case c.keepAll:
		e.apply(f, wrote)
	case c.dropAll:
	case e.truncate:
		if c.keep() {
			e.apply(f, wrote)
		}
	default:
		c.tear(f, e, wrote)
	}
}

// tear lets a part of one write survive.
func (c *crash) tear(f *content, e *edit, wrote []byte) {
	switch c.rng.IntN(5) {
	case 0, 1:
		f.writeAt(wrote, e.off)
	case 2:
		f.writeAt(wrote[:c.rng.IntN(len(wrote)+1)], e.off)
	case 3:
		for at := int64(0); at < e.n; {
			next := min(e.n, at+sectorSize-(e.off+at)%sectorSize)
			if c.rng.IntN(2) == 0 {
				f.writeAt(wrote[at:next], e.off+at)
			}
			at = next
		}
	case 4: // dropped, though the new length may survive
	}
	if c.rng.IntN(4) == 0 {
		f.resize(max(f.size, e.off+e.n))
	}
}
