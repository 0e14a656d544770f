// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/linxGnu/grocksdb"
)

// A cursor is a RocksDB iterator. Creating and destroying one costs as much as a short scan, because it has a
// sub-iterator for each table. So each scan reuses the cursor of the previous scan, with new bounds. A write to the
// backing store prevents that reuse, but such writes are rare.
type cursor struct {
	it       *grocksdb.Iterator
	native   nativeIterator // the iterator's C handle
	opts     *grocksdb.ReadOptions
	version  int64 // spare.version when the cursor was created
	from, to []byte
	pins     runtime.Pinner // pins the two bounds, which RocksDB retains without copying
}

// spareLife limits how long a cursor is reused, because it pins tables that a compaction has replaced.
const spareLife = time.Second

// A spare holds the idle cursor. Its methods must not race with closing the DB: they are called between Enter and Leave
// of the DB's gate, or after the gate was closed.
type spare struct {
	cursor  atomic.Pointer[cursor]
	version atomic.Int64 // odd during a write
	timed   atomic.Bool  // a timer is running that will invalidate the cursor
}

// cursorFor returns a cursor over the entries of [lower, upper).
func (b *base) cursorFor(kind byte, lower, upper []byte) *cursor {
	c, version := b.spare.cursor.Swap(nil), b.spare.version.Load()
	if c != nil && c.version == version {
		c.setBounds(kind, lower, upper)
		return c
	}
	c.destroy()
	c = &cursor{opts: grocksdb.NewDefaultReadOptions(), version: version}
	c.setBounds(kind, lower, upper)
	c.it = b.db.r.NewIteratorCF(c.opts, b.family)
	c.native = nativeIteratorOf(c.it)
	if b.spare.timed.CompareAndSwap(false, true) {
		time.AfterFunc(spareLife, b.endSpare)
	}
	return c
}

// endSpare invalidates the idle cursor when the timer fires. It enters the DB's gate, so that Close waits for it.
func (b *base) endSpare() {
	if b.db.gate.Enter() {
		defer b.db.gate.Leave()
		b.spare.timed.Store(false)
		b.spare.advance(2)
	}
}

// keep saves the cursor of a finished scan for reuse, or destroys it if it is outdated.
func (s *spare) keep(c *cursor) {
	if c.version%2 == 1 {
		c.destroy()
		return
	}
	s.cursor.Swap(c).destroy()
	if c.version != s.version.Load() {
		s.drop()
	}
}

// writing invalidates the idle cursor. Call it before a write, and call the returned function afterwards.
func (s *spare) writing() (done func()) {
	s.advance(1)
	return func() { s.advance(1) }
}

func (s *spare) advance(by int64) {
	s.version.Add(by)
	s.drop()
}

func (s *spare) drop() { s.cursor.Swap(nil).destroy() }

// setBounds takes effect with the next seek.
func (c *cursor) setBounds(kind byte, lower, upper []byte) {
	c.pins.Unpin()
	c.from, c.to = appendKey(c.from[:0], kind, lower), appendKey(c.to[:0], kind, upper)
	if upper == nil {
		c.to[0] = kind + 1
	}
	c.pins.Pin(&c.from[0])
	c.pins.Pin(&c.to[0])
	c.opts.SetIterateLowerBound(c.from)
	c.opts.SetIterateUpperBound(c.to)
}

// destroy does nothing for nil.
func (c *cursor) destroy() {
	if c != nil {
		c.it.Close()
		c.opts.Destroy()
		c.pins.Unpin()
	}
}
