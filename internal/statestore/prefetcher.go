// SPDX-License-Identifier: Apache-2.0

package statestore

import "iter"

// A Prefetcher takes the encoded keys of a store's next lookups, up to 64, as a hint. It changes no result. The
// iterator, if not nil, yields the keys of the following calls. Those keys stay valid until this call returns. If a
// store often reads its backing store, it sometimes takes thousands of keys from the iterator, and reads them in one
// batch.
//
// Each sequence of lookups needs its own Prefetcher. The engine has one for each input that leads to a store.
type Prefetcher func(keys [][]byte, later iter.Seq[[]byte])

// Prefetcher returns a new [Prefetcher].
func (s *KeyValueCore) Prefetcher() Prefetcher { return s.newPrefetcher(prefetchEntries, rowsOf{}) }

// PrefetcherOf returns a new [Prefetcher] for lookups that are interleaved with others. The encoded key of each lookup
// is the hinted key with the given prefix and suffix.
func (s *KeyValueCore) PrefetcherOf(prefix, suffix []byte) Prefetcher {
	l := s.newHintStream(rowsOf{nth: func(key []byte, _ int) []byte {
		s.keyBuf = append(append(append(s.keyBuf[:0], prefix...), key...), suffix...)
		return s.keyBuf
	}})
	return func(keys [][]byte, later iter.Seq[[]byte]) {
		if s.young.n+s.old.n >= prefetchMixed {
			s.prefetchOnly(s.hashesOf(keys, l.rows))
		}
		s.readAhead(l, keys, later)
	}
}

// Prefetcher returns a new [Prefetcher] for the rows in the window that was used last. For hopping windows, it also
// covers the earlier windows that overlap that one. Once the store caches its rows per key, it prefetches that cache
// instead, for Fetch and AppendRows.
func (s *WindowCore) Prefetcher() Prefetcher {
	listed := s.keyCachePrefetcher()
	if s.keyCache != nil {
		return listed
	}
	more := 0
	if o := s.options; o.Advance > 0 && s.slicing == nil {
		more = int(min(max(o.Size/o.Advance, 1), maxPrefetchedWindows)) - 1
	}
	single := s.newPrefetcher(prefetchWindows, rowsOf{more: more, nth: func(key []byte, n int) []byte {
		s.keyBuf = s.rows.Append(s.keyBuf[:0], key, s.recent.last-int64(more-n)*s.options.Advance, s.recent.seq)
		return s.keyBuf
	}})
	return func(keys [][]byte, later iter.Seq[[]byte]) {
		if s.keyCache != nil { // the store may have enabled the cache since: see window_listing.go
			listed(keys, later)
		} else {
			single(keys, later)
		}
	}
}

// maxPrefetchedWindows limits the rows per hint, so that the rows of one call stay in the CPU cache.
const maxPrefetchedWindows = 64

// Prefetcher returns a new [Prefetcher].
func (s *SessionCore) Prefetcher() Prefetcher { return s.keyCachePrefetcher() }

// newPrefetcher returns a Prefetcher for lookups that mostly come in the order of the hints. For minEntries, see
// prefetchHints.
func (s *core) newPrefetcher(minEntries int, rows rowsOf) Prefetcher {
	l := s.newHintStream(rows)
	return func(keys [][]byte, later iter.Seq[[]byte]) { s.prefetchHints(l, keys, later, minEntries) }
}

func (s *core) keyCachePrefetcher() Prefetcher {
	l := &hintStream{cold: s.evictedRow}
	return func(keys [][]byte, later iter.Seq[[]byte]) {
		s.prefetchKeyCache(keys)
		s.readAhead(l, keys, later)
	}
}
