// SPDX-License-Identifier: Apache-2.0

package statestore

import "github.com/millrace/millrace/internal/debug/invariant"

// In many stores rows come and go: timers, records that wait, orders. Between two commits far more of them pass than are
// there at any time. Their entries would fill the open layer until memory forces a commit, which then writes all rows
// that happen to be there. So the open layer forgets rows that it has both added and removed.

// A churn is what a store knows of such rows.
type churn struct {
	expected bool
	void     int // entries for which isVoid holds; 0 unless expected
}

// ExpectChurn is [KeyValueStore.ExpectChurn].
func (s *KeyValueCore) ExpectChurn() { s.churn.expected = true }

// isVoid reports whether the open layer has added and dropped the key of c, which has not come back so far.
func (c *entry) isVoid() bool {
	return c.state&(cellFresh|cellDropped) == cellFresh|cellDropped && !c.returned
}

// drop lets a cell that was unset leave the cache.
func (s *core) drop(c *entry) {
	first := c.state&cellDropped == 0
	if c.state |= cellDropped; first && s.churn.expected && c.isVoid() {
		s.churn.void++
	}
}

// revive is called before a dropped cell is set.
func (s *core) revive(c *entry) {
	if s.churn.expected && c.isVoid() {
		s.churn.void--
	}
	c.returned = true
}

// mostlyVoid reports whether forgetVoid is worth a pass over the young generation. With invariants small stores make it too,
// so that tests find a cell that is kept too long.
func (s *core) mostlyVoid() bool {
	return 2*s.churn.void > s.young.n && (s.churn.void >= leastSwept || invariant.Enabled)
}

// forgetVoid removes the void entries from the young generation and the open layer, whose other changes keep their order.
func (s *core) forgetVoid() {
	moved, kept := make([]uint32, 0, s.young.n), uint32(0) // of each entry its new index + 1, or 0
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
	s.cachedLayers = 0 // one of them may have the tombstone of such a key
	s.rotations++
}
