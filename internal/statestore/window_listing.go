// SPDX-License-Identifier: Apache-2.0

package statestore

// A Fetch through the write buffers costs as much as about fifty lookups, while the per-key row cache (the key cache)
// makes each lookup and change only a little more expensive. So a window store without [WindowOptions.Listed] enables
// its key cache once it is fetched often, and keeps it.

const (
	minFetches   = 64 // fetches before a store enables the key cache
	usesPerFetch = 16 // with more lookups and changes per Fetch, it does not
)

// A usage counts the operations of a window store since it was opened.
type usage struct{ fetches, changes int64 }

// Seal implements [Core].
func (s *WindowCore) Seal() (*WriteBuffer, error) {
	s.usage.changes += int64(s.changed())
	l, err := s.core.Seal()
	if n := s.usage.fetches; err == nil && s.keyCache == nil && n >= minFetches && n*usesPerFetch >= s.usage.changes+s.lookups {
		s.takeKeyCache(s.options.Needed)
	}
	return l, err
}

// takeKeyCache is useKeyCache for a store that is in use, and whose open buffer is empty. The key cache replaces the
// entry cache.
func (s *core) takeKeyCache(needed int64) {
	s.useKeyCache(needed)
	s.keyCache.forget(s.reach())
	s.keyCache.discardedUpTo = s.clock.discarded
	s.young, s.old, s.cachedBuffers, s.prefetching = s.entries.newGeneration(), s.entries.newGeneration(), 0, prefetchState{}
	s.rotations++
	s.ahead.forget()
	s.memory()
}
