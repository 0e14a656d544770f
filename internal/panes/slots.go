// SPDX-License-Identifier: Apache-2.0

package panes

import "unsafe"

// In a store the panes of a key lie far apart, and each costs a lookup. So the cache also keeps the single panes that the next
// window will need, side by side. They save less than blocks do, and with many keys the store makes better use of the memory.
// Values with pointers get no slots: to weigh one can cost more than its lookups.

const (
	leastSlots     = 3  // fewer panes cost less than the look for their key
	slotsShare     = 8  // keys get slots until the cache has this part of its limit
	refusalsPerKey = 64 // after so many windows without room for slots, another key has to go
)

// A slot has a pane that does not change any more.
type slot[A any] struct {
	Part[A]
	end int64 // its number + 1; 0: it is empty
}

// Each is [Merger.Each] for the panes of a key. Those before last must not change any more, until [Cache.Forget].
func (c *Cache[A]) Each(key []byte, first, last int64, read Reader[A]) (Part[A], error) {
	if last-first < leastSlots || c.weigh != nil {
		return c.merger.Each(first, last, read)
	}
	t := c.keys[string(key)]
	if t == nil || int64(len(t.slots)) < last-first {
		if !c.roomFor(last - first) {
			c.refuse()
			return c.merger.Each(first, last, read)
		}
		t = c.treeFrom(key, first)
		c.setSlots(t, last-first)
	}
	c.merger.values = c.merger.values[:0]
	var s sum
	for at, i := first, int(first%int64(len(t.slots))); at < last; at++ {
		if err := c.addKept(&s, &t.slots[i], at, read); err != nil {
			return Part[A]{}, err
		}
		if i++; i == len(t.slots) {
			i = 0
		}
	}
	return c.end(&s, last, read)
}

// addPane adds a pane of a window of blocks to s.
func (c *Cache[A]) addPane(s *sum, t *tree[A], number int64, read Reader[A]) error {
	i := int(number % blockParts)
	if number >= t.back {
		i += blockParts
	}
	if i < len(t.slots) {
		return c.addKept(s, &t.slots[i], number, read)
	}
	p, err := read(number)
	c.merger.add(s, &p)
	return err
}

// addKept adds a pane to s, and reads it only if its slot has another.
func (c *Cache[A]) addKept(s *sum, in *slot[A], number int64, read Reader[A]) error {
	if in.end != number+1 {
		p, err := read(number)
		if err != nil {
			return err
		}
		*in = slot[A]{p, number + 1}
	}
	c.merger.add(s, &in.Part)
	return nil
}

// roomFor reports whether a key may get so many slots.
func (c *Cache[A]) roomFor(slots int64) bool {
	ok := c.reserve(slotsShare * (c.bytes + keyBytes + slots*int64(unsafe.Sizeof(slot[A]{}))))
	c.reserve(c.reserved)
	return ok
}

// refuse lets the keys in use replace the others, slowly.
func (c *Cache[A]) refuse() {
	if c.refusals++; c.refusals%refusalsPerKey == 0 {
		c.evict()
		c.fit()
	}
}

// setSlots replaces the slots of a key by n empty ones.
func (c *Cache[A]) setSlots(t *tree[A], n int64) {
	c.bytes += (n - int64(len(t.slots))) * int64(unsafe.Sizeof(slot[A]{}))
	t.slots = make([]slot[A], n)
}
