// SPDX-License-Identifier: Apache-2.0

package panes

import (
	"math/bits"
	"reflect"
	"unsafe"

	"github.com/millrace/millrace/internal/sys/pointers"
)

// A pane is a partial aggregate that several windows share. A block of level n is the merge of 8^n consecutive panes,
// starting at a multiple of 8^n. Level 0 is the panes themselves.
const (
	levelBits  = 3
	blockParts = 1 << levelBits
)

// keyBytes estimates the memory overhead of a cached key, excluding the key's bytes and its blocks.
func keyBytes[A any]() int64 { return 136 + int64(unsafe.Sizeof(tree[A]{})) }

// A Cache keeps the blocks and panes of each key's last window. The grouping into blocks depends only on the numbers of
// the window's panes, and a missing block is recomputed. So a sum of floats has the same result after an eviction or a
// restart.
type Cache[A any] struct {
	merger  *Merger[A]
	reserve func(bytes int64) bool
	weigh   func(A) int // nil: A has no pointers

	keys            map[string]*tree[A]
	bytes, reserved int64
	denials         int
}

// A tree holds the cached blocks and panes of one key.
type tree[A any] struct {
	levels []level[A] // from level 1 on
	slots  []slot[A]  // half for the panes before the blocks, half for those after them; may be empty

	middle   Part[A] // the merge of the last window's blocks
	from, to int64   // middle covers the panes [from, to)
}

// slotsFrom returns the slots from the i-th on, if there are any.
func (t *tree[A]) slotsFrom(i int64) []slot[A] { return t.slots[min(int(i), len(t.slots)):] }

// A level holds consecutive blocks of one size.
type level[A any] struct {
	first  int64 // the first pane of blocks[0], divided by that size
	blocks []block[A]
}

type block[A any] struct {
	Part[A]
	bytes int64
}

// NewCache returns an empty cache. The function reserve reports whether the cache may use the given total number of
// bytes. The function weigh returns the number of bytes that a value refers to.
func NewCache[A any](m *Merger[A], reserve func(bytes int64) bool, weigh func(A) int) *Cache[A] {
	if pointers.None(reflect.TypeFor[A]()) {
		weigh = nil
	}
	return &Cache[A]{merger: m, reserve: reserve, weigh: weigh, keys: map[string]*tree[A]{}}
}

// Window merges the panes of a key's window. Until [Cache.Forget] is called, only the window's last pane may change.
func (c *Cache[A]) Window(key []byte, w Span, read Reader[A]) (Part[A], error) {
	if w.Last-w.First < blockParts {
		return c.merger.Each(w, read)
	}
	t := c.treeFrom(key, w.First)
	if len(t.slots) == 0 && c.weigh == nil && c.canAddSlots(2*blockParts) {
		c.setSlots(t, 2*blockParts)
	}
	from, to := (w.First+blockParts-1)&^(blockParts-1), w.Last&^(blockParts-1) // the panes of the blocks
	c.merger.values = c.merger.values[:0]
	var s sum
	if err := c.addPanes(&s, t.slotsFrom(w.First%blockParts), w.First, from, read); err != nil {
		return Part[A]{}, err
	}
	if err := c.addMiddle(&s, t, from, to, read); err != nil {
		return Part[A]{}, err
	}
	if err := c.addPanes(&s, t.slotsFrom(blockParts), to, w.Last, read); err != nil {
		return Part[A]{}, err
	}
	return c.end(&s, t.slotsFrom(blockParts+w.Last-to), w, read)
}

// addMiddle adds the blocks for the panes [from, to) to s. Several consecutive windows have the same blocks, so it
// caches their merge. It does not for values with pointers, whose merge may be as large as all the blocks together.
func (c *Cache[A]) addMiddle(s *sum, t *tree[A], from, to int64, read Reader[A]) error {
	if c.weigh != nil || to-from <= blockParts {
		return c.addBlocks(s, t, from, to, read)
	}
	if t.from != from || t.to != to {
		var inner sum
		if err := c.addBlocks(&inner, t, from, to, read); err != nil {
			return err
		}
		t.middle = c.merger.end(&inner)
		t.from, t.to = from, to
	}
	c.merger.add(s, &t.middle)
	return nil
}

// addBlocks adds the fewest blocks that cover the panes [from, to) to s.
func (c *Cache[A]) addBlocks(s *sum, t *tree[A], from, to int64, read Reader[A]) error {
	for from < to {
		n := min(bits.TrailingZeros64(uint64(from)), bits.Len64(uint64(to-from)>>1)) / levelBits
		if err := c.add(s, t, n, from>>(n*levelBits), read); err != nil {
			return err
		}
		from += 1 << (n * levelBits)
	}
	return nil
}

// end adds the last pane of a window and returns the result. If that pane is complete, it is cached in slots[0], if
// there is one.
func (c *Cache[A]) end(s *sum, slots []slot[A], w Span, read Reader[A]) (Part[A], error) {
	c.fit()
	p, err := read(w.Last)
	if err != nil {
		return Part[A]{}, err
	}
	c.merger.add(s, &p)
	result := c.merger.end(s)
	if w.Whole && len(slots) > 0 { // not before the merge: if Join panics, the pane's last record is undone
		slots[0] = slot[A]{p, w.Last + 1}
	}
	return result, nil
}

// Forget drops all cached data of a key.
func (c *Cache[A]) Forget(key []byte) {
	if t := c.keys[string(key)]; t != nil {
		c.remove(string(key), t)
		c.fit()
	}
}

// treeFrom returns the tree of a key, after dropping the blocks that begin before pane number first.
func (c *Cache[A]) treeFrom(key []byte, first int64) *tree[A] {
	t := c.keys[string(key)]
	if t == nil {
		t = &tree[A]{}
		c.keys[string(key)] = t
		c.bytes += keyBytes[A]() + int64(len(key))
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
	for len(t.levels) < n {
		t.levels = append(t.levels, level[A]{})
	}
	l := &t.levels[n-1]
	if number < l.first || number >= l.first+int64(len(l.blocks)) {
		var inner sum
		if err := c.addParts(&inner, t, n, number, read); err != nil {
			return err
		}
		c.keep(l, number, c.merger.end(&inner))
	}
	c.merger.add(s, &l.blocks[number-l.first].Part)
	return nil
}

// addParts adds the parts of a block of level n to s. The panes of a window's newest block are still in the slots.
func (c *Cache[A]) addParts(s *sum, t *tree[A], n int, number int64, read Reader[A]) error {
	first := number << levelBits
	if n == 1 {
		return c.addPanes(s, t.slotsFrom(blockParts), first, first+blockParts, read)
	}
	for i := range int64(blockParts) {
		if err := c.add(s, t, n-1, first+i, read); err != nil {
			return err
		}
	}
	return nil
}

// keep appends a block to its level. It clears the level first if the block is not the next in sequence.
func (c *Cache[A]) keep(l *level[A], number int64, p Part[A]) {
	if number != l.first+int64(len(l.blocks)) {
		c.dropFirst(l, len(l.blocks))
		l.first = number
	}
	b := block[A]{Part: p}
	b.bytes = 2 * int64(unsafe.Sizeof(b)) // allows for the spare capacity that append leaves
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
	c.bytes -= keyBytes[A]() + int64(len(key))
	delete(c.keys, key)
}

// fit reserves the cache's memory, evicting keys until the reservation succeeds.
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
