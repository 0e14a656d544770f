// SPDX-License-Identifier: Apache-2.0

package state

// A Fetch through the layers costs as much as some fifty lookups, and a shelf makes each lookup and change a little more
// costly. So a window store that is not Listed takes a shelf by itself once it is fetched often, and keeps it.

const (
	leastFetches = 64 // before a store takes a shelf
	usesPerFetch = 16 // with more lookups and changes for each Fetch, it takes none
)

// A listing counts what a window store has done since it was opened.
type listing struct{ fetches, changes int64 }

// Seal implements [Store].
func (s *WindowStore[K, V]) Seal() (*Layer, error) {
	s.listing.changes += int64(s.c.changed())
	l, err := s.c.seal()
	if n := s.listing.fetches; err == nil && s.c.shelf == nil && n >= leastFetches && n*usesPerFetch >= s.listing.changes+s.c.lookups {
		s.c.takeShelf(s.options.Needed)
	}
	return l, err
}

// takeShelf is useShelf for a store that is in use, and has no open layer. The shelf replaces the cache of entries.
func (s *core[V]) takeShelf(needed int64) {
	s.useShelf(needed)
	s.shelf.forget(s.reach())
	s.shelf.discardedUpTo = s.clock.discarded
	s.young, s.old, s.cachedLayers, s.warmth = newGeneration[V](), newGeneration[V](), 0, warmth{}
	s.rotations++
	s.ahead.forget()
	s.memory()
}
