// SPDX-License-Identifier: Apache-2.0

package panes

import (
	"math/bits"
	"reflect"
	"unsafe"

	"github.com/millrace/millrace/internal/sys/pointers"
)

// A block of level n has 8^n panes, and the number of its first one is a multiple of that. Level 0 are the panes.
const (
	levelBits  = 3
	blockParts = 1 << levelBits
)

// keyBytes is about the memory of a key with its levels, beside its own bytes and its blocks.
func keyBytes[A any]() int64 { return 136 + int64(unsafe.Sizeof(tree[A]{})) }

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
	slots  []slot[A]  // may be empty; Window has one half for the panes before the blocks, and one for those behind

	middle   Part[A] // the merge of the last window's blocks
	from, to int64   // its panes
}

// slotsFrom returns the slots from the i-th on, if there are any.
func (t *tree[A]) slotsFrom(i int64) []slot[A] { return t.slots[min(int(i), len(t.slots)):] }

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
	if pointers.None(reflect.TypeFor[A]()) {
		weigh = nil
	}
	return &Cache[A]{merger: m, reserve: reserve, weigh: weigh, keys: map[string]*tree[A]{}}
}

// Window merges the panes of a key. Those before the last must not change any more, until [Cache.Forget].
func (c *Cache[A]) Window(key []byte, w Span, read Reader[A]) (Part[A], error) {
	if w.Last-w.First < blockParts {
		return c.merger.Each(w, read)
	}
	t := c.treeFrom(key, w.First)
	if len(t.slots) == 0 && c.weigh == nil && c.roomFor(2*blockParts) {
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

// addMiddle adds the blocks with the panes [from, to) to s. They stay the same for some windows, so they are added as one.
// But a value with pointers may be as large as all its parts, which would then be held and copied once more.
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

// addBlocks adds the fewest blocks that have the panes [from, to) to s.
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

// end adds the last pane of a window and returns the result. A whole pane goes into the first of the slots, if there is one.
func (c *Cache[A]) end(s *sum, slots []slot[A], w Span, read Reader[A]) (Part[A], error) {
	c.fit()
	p, err := read(w.Last)
	if err != nil {
		return Part[A]{}, err
	}
	c.merger.add(s, &p)
	result := c.merger.end(s)
	if w.Whole && len(slots) > 0 { // not earlier: a panic of Join takes the pane's last record back
		slots[0] = slot[A]{p, w.Last + 1}
	}
	return result, nil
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
	c.bytes -= keyBytes[A]() + int64(len(key))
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
