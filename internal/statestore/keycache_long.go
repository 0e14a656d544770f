// SPDX-License-Identifier: Apache-2.0

package statestore

import "github.com/millrace/millrace/internal/debug/invariant"

// The key cache (keycache.go) holds the rows of each key in a sorted list. A key is called long if its rows exceed its
// share of that cache, or are so many that inserting a late row would move thousands of them. The cache keeps only the
// newest rows of a long key. A lookup of older rows reads just the time range that it needs, in pages of bounded size.

const (
	maxMoved       = 4 << 10 // an insertion moves at most this many rows; moving more would cost as much as a scan
	movesPerListed = 64      // moving this many rows costs as much as returning and processing one row
	minPageBytes   = 1 << 20
	scanBytes      = 256     // the fixed cost of a lookup equals the cost of reading this many bytes of rows
	maxLongKeys    = 1 << 10 // maximum number of long keys tracked
)

// longKeys tracks the long keys of a key cache.
type longKeys struct {
	// credit holds, by key hash, how many more bytes the key's lookups read without caching them. Once the credit is
	// used up, the next lookup tries again to cache the key's rows.
	credit map[uint64]int64
	listed int // the most rows that a recent lookup has returned
}

// add records a key whose rows, of the given size, did not fit in the cache.
func (l *longKeys) add(hash uint64, bytes int64) {
	if l.credit == nil || len(l.credit) >= maxLongKeys {
		l.credit = map[uint64]int64{}
	}
	l.credit[hash] = bytes
}

func (l *longKeys) has(hash uint64) bool { return l.credit[hash] > 0 }

// spend charges a lookup of a long key to its credit.
func (l *longKeys) spend(hash uint64, bytes int64) {
	if l.credit[hash] -= scanBytes + bytes; l.credit[hash] <= 0 {
		delete(l.credit, hash)
	}
}

// list records how many rows a lookup of any key has returned.
func (l *longKeys) list(rows int) { l.listed = max(rows, l.listed-1) }

// shorten drops the older rows of a key, if inserting a row at the given position would move too many rows. It reports
// whether it did. If so, the row to be inserted is older than all remaining rows, and must not be cached. Sessions are
// never dropped, because a lookup needs all later sessions.
func (h *keyRowCache) shorten(hash uint64, g *keyRows, at int) bool {
	last := g.rows.Len() - max(maxMoved, movesPerListed*h.long.listed) - 1
	if last < at || h.sessions {
		return false
	}
	freed := g.shed(g.rows.at(last).time)
	h.youngBytes, h.needsIndex = h.youngBytes-freed, true
	h.long.add(hash, max(freed, h.long.credit[hash]))
	return true
}

// pageBytes returns the size of a page of rows. A larger one would not fit in the key cache. With -tags invariants,
// small stores have small pages, so that tests cross page boundaries.
func (s *core) pageBytes() int64 {
	if invariant.Enabled {
		return s.cacheBytes() / 8
	}
	return max(s.cacheBytes()/8, minPageBytes)
}

// longRows does the work of missingRows for a long key: it reads at most one page, and does not cache it.
func (s *core) longRows(hash uint64, key []byte, lo, hi, since int64, newer rowList, upTo func(hi int64) (span, error)) (rowList, int64, error) {
	rows, end, err := s.readRows(key, lo, min(hi, since), upTo)
	if s.keyCache.long.spend(hash, rows.bytes()); err != nil || end < since {
		return rows, end, err
	}
	rows.AppendAll(newer.until(hi).Slice)
	return rows, hi, nil
}

// shed drops the rows up to the time floor, frees their capacity, and returns the bytes freed.
func (g *keyRows) shed(floor int64) int64 {
	was := g.bytes
	if g.drop(floor, 0) > 0 && 2*g.rows.Cap() > 3*g.rows.Len() {
		g.rows.Slice = g.rows.Clone(0)
		g.bytes = g.rows.bytes()
	}
	return was - g.bytes
}
