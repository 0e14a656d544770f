// SPDX-License-Identifier: Apache-2.0

package panes

import (
	"math/bits"
	"unsafe"

	"github.com/millrace/millrace/internal/pointers"
)

// A block of level n has 8^n panes, and the number of its first one is a multiple of that. Level 0 are the panes.
const (
	levelBits  = 3
	blockParts = 1 << levelBits
)

// keyBytes is about the memory of a key with its levels, beside its own bytes and its blocks.
const keyBytes = 192

// A Cache keeps blocks and panes of each key's last window. Only the numbers of a window's panes decide how they are grouped, and
// a block that is missing is made again. So a sum of floats is the same after an eviction or a restart.
type Cache[A any] struct {
	merger  *Merger[A]
	reserve func(bytes int64) bool
	weigh   func(A) int // nil: A has no pointers

	keys            map[string]*tree[A]
	bytes, reserved int64
	refusals        int
}

// A tree has the blocks of a key.
type tree[A any] struct {
	levels []level[A] // from level 1 on
	slots  []slot[A]  // may be empty
	back   int64      // the first of the window's last panes, which use the second half of the slots
}

// A level has blocks of one size that follow each other.
type level[A any] struct {
	first  int64 // the first pane of blocks[0], divided by that size
	blocks []block[A]
}

type block[A any] struct {
	Part[A]
	bytes int64
}

// NewCache returns an empty cache. reserve asks for its memory in all, and weigh returns the memory that a value refers to.
func NewCache[A any](m *Merger[A], reserve func(bytes int64) bool, weigh func(A) int) *Cache[A] {
	if pointers.None[A]() {
		weigh = nil
	}
	return &Cache[A]{merger: m, reserve: reserve, weigh: weigh, keys: map[string]*tree[A]{}}
}

// Window merges the panes of a key from first to last. Those before last must not change any more, until [Cache.Forget].
func (c *Cache[A]) Window(key []byte, first, last int64, read Reader[A]) (Part[A], error) {
	if last-first < blockParts {
		return c.merger.Each(first, last, read)
	}
	t := c.treeFrom(key, first)
	t.back = last - blockParts
	if len(t.slots) == 0 && c.weigh == nil && c.roomFor(2*blockParts) {
		c.setSlots(t, 2*blockParts)
	}
	c.merger.values = c.merger.values[:0]
	var s sum
	for at := first; at < last; {
		n := min(bits.TrailingZeros64(uint64(at)), bits.Len64(uint64(last-at)>>1)) / levelBits // the largest that ends before last
		if err := c.add(&s, t, n, at>>(n*levelBits), read); err != nil {
			return Part[A]{}, err
		}
		at += 1 << (n * levelBits)
	}
	return c.end(&s, last, read)
}

// end adds the last pane of a window, which may still change, and returns the result.
func (c *Cache[A]) end(s *sum, last int64, read Reader[A]) (Part[A], error) {
	c.fit()
	p, err := read(last)
	if err != nil {
		return Part[A]{}, err
	}
	c.merger.add(s, &p)
	return c.merger.end(s), nil
}

// Forget drops all that is kept of a key.
func (c *Cache[A]) Forget(key []byte) {
	if t := c.keys[string(key)]; t != nil {
		c.remove(string(key), t)
		c.fit()
	}
}

// treeFrom returns the tree of a key, without the blocks that begin before the pane first.
func (c *Cache[A]) treeFrom(key []byte, first int64) *tree[A] {
	t := c.keys[string(key)]
	if t == nil {
		t = &tree[A]{}
		c.keys[string(key)] = t
		c.bytes += keyBytes + int64(len(key))
	}
	for i := range t.levels {
		for l := &t.levels[i]; len(l.blocks) > 0 && l.first<<((i+1)*levelBits) < first; {
			c.dropFirst(l, 1)
		}
	}
	return t
}

// add adds a block of level n to s.
func (c *Cache[A]) add(s *sum, t *tree[A], n int, number int64, read Reader[A]) error {
	if n == 0 {
		return c.addPane(s, t, number, read)
	}
	for len(t.levels) < n {
		t.levels = append(t.levels, level[A]{})
	}
	l := &t.levels[n-1]
	if number < l.first || number >= l.first+int64(len(l.blocks)) {
		var inner sum
		for i := range int64(blockParts) {
			if err := c.add(&inner, t, n-1, number<<levelBits+i, read); err != nil {
				return err
			}
		}
		c.keep(l, number, c.merger.end(&inner))
	}
	c.merger.add(s, &l.blocks[number-l.first].Part)
	return nil
}

// keep appends a block to its level, which begins anew if the block does not follow the others.
func (c *Cache[A]) keep(l *level[A], number int64, p Part[A]) {
	if number != l.first+int64(len(l.blocks)) {
		c.dropFirst(l, len(l.blocks))
		l.first = number
	}
	b := block[A]{Part: p}
	b.bytes = 2 * int64(unsafe.Sizeof(b)) // with the room that append leaves
	if c.weigh != nil && p.Value.OK {
		b.bytes += int64(c.weigh(p.Value.Value))
	}
	l.blocks = append(l.blocks, b)
	c.bytes += b.bytes
}

func (c *Cache[A]) dropFirst(l *level[A], n int) {
	for i := range n {
		c.bytes -= l.blocks[i].bytes
	}
	clear(l.blocks[:n])
	l.first, l.blocks = l.first+int64(n), l.blocks[n:]
}

func (c *Cache[A]) remove(key string, t *tree[A]) {
	for i := range t.levels {
		c.dropFirst(&t.levels[i], len(t.levels[i].blocks))
	}
	c.setSlots(t, 0)
	c.bytes -= keyBytes + int64(len(key))
	delete(c.keys, key)
}

// fit reserves the cache's memory, and evicts keys until it gets it.
func (c *Cache[A]) fit() {
	if c.bytes == c.reserved {
		return
	}
	for !c.reserve(c.bytes) && len(c.keys) > 0 {
		c.evict()
	}
	c.reserved = c.bytes
}

// evict removes a key at random.
func (c *Cache[A]) evict() {
	for key, t := range c.keys {
		c.remove(key, t)
		return
	}
}
