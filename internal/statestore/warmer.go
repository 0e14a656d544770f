// SPDX-License-Identifier: Apache-2.0

package statestore

import "iter"

// A Prefetcher takes the encoded keys of a store's next lookups, up to 64, as a hint. It changes no result. later, if not nil,
// yields the keys of its next calls, which stay valid until this one returns. A store that often reads its base takes
// thousands of them now and then, and reads them together.
//
// Each sequence of lookups needs a Prefetcher of its own. The engine has one for each input that leads to a store.
type Prefetcher func(keys [][]byte, later iter.Seq[[]byte])

// Prefetcher returns a new [Prefetcher].
func (s *KeyValueCore) Prefetcher() Prefetcher { return s.warmer(warmEntries, rowsOf{}) }

// PrefetcherOf returns a new [Prefetcher] for lookups that are mixed with others. The encoded key of each is a hint between
// prefix and suffix.
func (s *KeyValueCore) PrefetcherOf(prefix, suffix []byte) Prefetcher {
	l := s.newLane(rowsOf{nth: func(key []byte, _ int) []byte {
		s.keyBuf = append(append(append(s.keyBuf[:0], prefix...), key...), suffix...)
		return s.keyBuf
	}})
	return func(keys [][]byte, later iter.Seq[[]byte]) {
		if s.young.n+s.old.n >= warmMixed {
			s.warmOnly(s.hashesOf(keys, l.rows))
		}
		s.readAhead(l, keys, later)
	}
}

// Prefetcher returns a new [Prefetcher] for rows in the window that was used last, and with an Advance in the earlier ones that
// overlap it. While the store lists the rows of each key, it is for Fetch and AppendRows.
func (s *WindowCore) Prefetcher() Prefetcher {
	listed := s.shelfPrefetcher()
	if s.shelf != nil {
		return listed
	}
	more := 0
	if o := s.options; o.Advance > 0 {
		more = int(min(max(o.Size/o.Advance, 1), mostWarmedWindows)) - 1
	}
	single := s.warmer(warmWindows, rowsOf{more: more, nth: func(key []byte, n int) []byte {
		s.keyBuf = s.rows.Append(s.keyBuf[:0], key, s.lastStart-int64(more-n)*s.options.Advance, 0)
		return s.keyBuf
	}})
	return func(keys [][]byte, later iter.Seq[[]byte]) {
		if s.shelf != nil { // window_listing.go
			listed(keys, later)
		} else {
			single(keys, later)
		}
	}
}

// mostWarmedWindows limits the rows of a hint, so that those of one call stay in the processor's cache.
const mostWarmedWindows = 64

// Prefetcher returns a new [Prefetcher].
func (s *SessionCore) Prefetcher() Prefetcher { return s.shelfPrefetcher() }

// warmer returns a Prefetcher whose lookups mostly follow each other. It prepares a cache of least entries.
func (s *core) warmer(least int, rows rowsOf) Prefetcher {
	l := s.newLane(rows)
	return func(keys [][]byte, later iter.Seq[[]byte]) { s.warm(l, keys, later, least) }
}

func (s *core) shelfPrefetcher() Prefetcher {
	l := &lane{cold: s.evictedRow}
	return func(keys [][]byte, later iter.Seq[[]byte]) {
		s.warmShelf(keys)
		s.readAhead(l, keys, later)
	}
}
