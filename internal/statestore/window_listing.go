// SPDX-License-Identifier: Apache-2.0

package statestore

// A Fetch through the layers costs as much as some fifty lookups, and a shelf makes each lookup and change a little more
// costly. So a window store that is not Listed takes a shelf by itself once it is fetched often, and keeps it.

const (
	leastFetches = 64 // before a store takes a shelf
	usesPerFetch = 16 // with more lookups and changes for each Fetch, it takes none
)

// A listing counts what a window store has done since it was opened.
type listing struct{ fetches, changes int64 }

// Seal implements [Core].
func (s *WindowCore) Seal() (*Layer, error) {
	s.listing.changes += int64(s.changed())
	l, err := s.core.Seal()
	if n := s.listing.fetches; err == nil && s.shelf == nil && n >= leastFetches && n*usesPerFetch >= s.listing.changes+s.lookups {
		s.takeShelf(s.options.Needed)
	}
	return l, err
}

// takeShelf is useShelf for a store that is in use, and has no open layer. The shelf replaces the cache of entries.
func (s *core) takeShelf(needed int64) {
	s.useShelf(needed)
	s.shelf.forget(s.reach())
	s.shelf.discardedUpTo = s.clock.discarded
	s.young, s.old, s.cachedLayers, s.warmth = s.entries.newGeneration(), s.entries.newGeneration(), 0, warmth{}
	s.rotations++
	s.ahead.forget()
	s.memory()
}
