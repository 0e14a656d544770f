// SPDX-License-Identifier: Apache-2.0

package panes

import "unsafe"

// A pane is a partial aggregate that several windows share. Reading one from the store costs a lookup, so the cache
// keeps the panes for a key's next window in an array of slots. Slots get only a share of the cache's memory: they save
// fewer lookups than the merged blocks of cache.go, and with many keys the store makes better use of the memory. Values
// with pointers get no slots, because measuring their size can cost more than the lookups.

const (
	minSlots           = 3  // a window with fewer panes gets no slots: reading them is cheaper than using the cache
	slotsShare         = 8  // keys get slots until the cache has reached 1/slotsShare of its limit
	denialsPerEviction = 64 // one key is evicted after this many windows were denied slots
)

// A slot holds a complete pane.
type slot[A any] struct {
	Part[A]
	end int64 // the pane's number + 1; 0: the slot is empty
}

// Each is [Merger.Each] with the key's panes cached in slots. Until [Cache.Forget] is called, only the window's last
// pane may change.
func (c *Cache[A]) Each(key []byte, w Span, read Reader[A]) (Part[A], error) {
	n := w.Last - w.First
	if n < minSlots || c.weigh != nil {
		return c.merger.Each(w, read)
	}
	t := c.keys[string(key)]
	if t == nil || int64(len(t.slots)) < n {
		if !c.canAddSlots(n) {
			c.countDenial()
			return c.merger.Each(w, read)
		}
		t = c.treeFrom(key, w.First)
		c.setSlots(t, n)
	}
	c.merger.values = c.merger.values[:0]
	var s sum
	i := int(w.First % int64(len(t.slots)))
	for at := w.First; at < w.Last; at++ {
		if err := c.addCached(&s, &t.slots[i], at, read); err != nil {
			return Part[A]{}, err
		}
		if i++; i == len(t.slots) {
			i = 0
		}
	}
	return c.end(&s, t.slots[i:], w, read)
}

// addPanes adds the panes [from, to) to s. It caches as many of the first ones as there are slots.
func (c *Cache[A]) addPanes(s *sum, slots []slot[A], from, to int64, read Reader[A]) error {
	for i := range int(to - from) {
		if i < len(slots) {
			if err := c.addCached(s, &slots[i], from+int64(i), read); err != nil {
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

// addCached adds a pane to s, and reads it only if the slot does not hold it.
func (c *Cache[A]) addCached(s *sum, in *slot[A], number int64, read Reader[A]) error {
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

// canAddSlots reports whether the memory budget allows a key to get the given number of slots.
func (c *Cache[A]) canAddSlots(slots int64) bool {
	ok := c.reserve(slotsShare * (c.bytes + keyBytes[A]() + slots*int64(unsafe.Sizeof(slot[A]{}))))
	c.reserve(c.reserved)
	return ok
}

// countDenial counts a window that was denied slots, and occasionally evicts a key, so that active keys slowly replace
// idle ones.
func (c *Cache[A]) countDenial() {
	if c.denials++; c.denials%denialsPerEviction == 0 {
		c.evict()
		c.fit()
	}
}

// setSlots replaces the slots of a key by n empty ones.
func (c *Cache[A]) setSlots(t *tree[A], n int64) {
	c.bytes += (n - int64(len(t.slots))) * int64(unsafe.Sizeof(slot[A]{}))
	t.slots = make([]slot[A], n)
}
