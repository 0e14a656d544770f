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

// Each is [Merger.Each] for the panes of a key. Those before the last must not change any more, until [Cache.Forget].
func (c *Cache[A]) Each(key []byte, w Span, read Reader[A]) (Part[A], error) {
	n := w.Last - w.First
	if n < leastSlots || c.weigh != nil {
		return c.merger.Each(w, read)
	}
	t := c.keys[string(key)]
	if t == nil || int64(len(t.slots)) < n {
		if !c.roomFor(n) {
			c.refuse()
			return c.merger.Each(w, read)
		}
		t = c.treeFrom(key, w.First)
		c.setSlots(t, n)
	}
	c.merger.values = c.merger.values[:0]
	var s sum
	i := int(w.First % int64(len(t.slots)))
	for at := w.First; at < w.Last; at++ {
		if err := c.addKept(&s, &t.slots[i], at, read); err != nil {
			return Part[A]{}, err
		}
		if i++; i == len(t.slots) {
			i = 0
		}
	}
	return c.end(&s, t.slots[i:], w, read)
}

// addPanes adds the panes [from, to) to s. Their slots are the first ones, unless there are none.
func (c *Cache[A]) addPanes(s *sum, slots []slot[A], from, to int64, read Reader[A]) error {
	for i := range int(to - from) {
		if i < len(slots) {
			if err := c.addKept(s, &slots[i], from+int64(i), read); err != nil {
				return err
			}
			continue
		}
		p, err := read(from + int64(i))
		if err != nil {
			return err
		}
		c.merger.add(s, &p)
	}
	return nil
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
	ok := c.reserve(slotsShare * (c.bytes + keyBytes[A]() + slots*int64(unsafe.Sizeof(slot[A]{}))))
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
