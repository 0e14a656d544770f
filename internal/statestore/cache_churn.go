// SPDX-License-Identifier: Apache-2.0

package statestore

import "github.com/millrace/millrace/internal/debug/invariant"

// Many stores have short-lived rows: timers, buffered records, orders. Far more of these are added and removed between
// two commits than exist at any one time. The store keeps a cache entry for each key that has changed since the last
// commit, so the entries would pile up until the memory limit forces an early commit. To avoid this, the store forgets
// a row that was both added and removed since the last commit. The entry of such a row is called void.

// A churn tracks the short-lived rows of a store.
type churn struct {
	expected bool
	void     int // number of entries for which isVoid is true; always 0 unless expected is set
}

// ExpectChurn is [KeyValueStore.ExpectChurn].
func (s *KeyValueCore) ExpectChurn() { s.churn.expected = true }

// isVoid reports whether the key of c was added and dropped since the last commit began. A key that was ever set again
// after a drop does not count.
func (c *entry) isVoid() bool {
	return c.state&(cellFresh|cellDropped) == cellFresh|cellDropped && !c.returned
}

// drop marks the entry of a deleted key for removal from the cache.
func (s *core) drop(c *entry) {
	first := c.state&cellDropped == 0
	if c.state |= cellDropped; first && s.churn.expected && c.isVoid() {
		s.churn.void++
	}
}

// revive is called before a dropped entry is set again.
func (s *core) revive(c *entry) {
	if s.churn.expected && c.isVoid() {
		s.churn.void--
	}
	c.returned = true
}

// mostlyVoid reports whether enough entries are void to make forgetVoid worth its pass over the cache. With -tags
// invariants, small stores qualify too, so that tests catch a caller that keeps an entry for too long.
func (s *core) mostlyVoid() bool {
	return 2*s.churn.void > s.young.n && (s.churn.void >= minSwept || invariant.Enabled)
}

// forgetVoid removes the void entries from the cache's young generation and from the list of changes. The other changes
// keep their order.
func (s *core) forgetVoid() {
	moved, kept := make([]uint32, 0, s.young.n), uint32(0) // new index + 1 of each entry, or 0 if it is removed
	s.young.removeIf(func(e *entry) bool {
		if e.isVoid() {
			moved, s.dirtyBytes = append(moved, 0), s.dirtyBytes-s.entries.bytes(e)
			return true
		}
		kept++
		moved = append(moved, kept)
		return false
	})
	dirty := s.dirty[:0]
	for _, index := range s.dirty {
		if end := moved[index]; end > 0 {
			dirty = append(dirty, end-1)
		}
	}
	invariant.Check(len(s.dirty)-len(dirty) == s.churn.void, "void entries were miscounted")
	s.dirty, s.order, s.churn.void = dirty, dirtyOrder{}, 0
	s.cachedBuffers = 0 // a write buffer may hold a key whose entry is now gone, so lookups must search all buffers
	s.rotations++
}
