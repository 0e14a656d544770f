// SPDX-License-Identifier: Apache-2.0

package statestore

import "github.com/millrace/millrace/internal/debug/invariant"

// One key can have more rows than its place on the shelf holds, or so many that a late row would move most of them. The shelf
// then keeps only its newest rows. A lookup of older ones reads just the times that it needs, a page at a time.

const (
	mostMoved      = 4 << 10 // rows that a late row moves; more cost as much as a scan
	movesPerListed = 64      // that cost as much as one row of a lookup, with what its caller does
	leastPageBytes = 1 << 20
	scanBytes      = 256     // of rows that are read in about the time that a lookup adds
	mostLongKeys   = 1 << 10 // that are remembered
)

// longKeys is what a shelf knows of such keys.
type longKeys struct {
	// credit has, by the hash of a key, the bytes that its lookups may read before one tries to fill the shelf again.
	credit map[uint64]int64
	listed int // rows of the longest recent lookup
}

// add notes a key whose rows of so many bytes were not worth their place on the shelf.
func (l *longKeys) add(hash uint64, bytes int64) {
	if l.credit == nil || len(l.credit) >= mostLongKeys {
		l.credit = map[uint64]int64{}
	}
	l.credit[hash] = bytes
}

func (l *longKeys) has(hash uint64) bool { return l.credit[hash] > 0 }

// spend counts a lookup of a long key.
func (l *longKeys) spend(hash uint64, bytes int64) {
	if l.credit[hash] -= scanBytes + bytes; l.credit[hash] <= 0 {
		delete(l.credit, hash)
	}
}

// list counts a lookup of any key.
func (l *longKeys) list(rows int) { l.listed = max(rows, l.listed-1) }

// shorten drops the older rows of a key, if a new row at a position would move too many. It reports whether it has: the shelf
// then lacks the time of that row. A lookup of sessions needs all later ones, so these stay.
func (h *shelf) shorten(hash uint64, g *held, at int) bool {
	last := g.rows.Len() - max(mostMoved, movesPerListed*h.long.listed) - 1
	if last < at || h.sessions {
		return false
	}
	freed := g.shed(g.rows.at(last).time)
	h.youngBytes, h.needsIndex = h.youngBytes-freed, true
	h.long.add(hash, max(freed, h.long.credit[hash]))
	return true
}

// pageBytes returns the memory of the rows after which a read ends. More would not fit the shelf. With invariants, small
// stores have small pages, so that tests meet their ends.
func (s *core) pageBytes() int64 {
	if invariant.Enabled {
		return s.cacheBytes() / 8
	}
	return max(s.cacheBytes()/8, leastPageBytes)
}

// longRows is missingRows for a long key.
func (s *core) longRows(hash uint64, key []byte, lo, hi, since int64, newer rowList, upTo func(hi int64) (span, error)) (rowList, int64, error) {
	rows, end, err := s.readRows(key, lo, min(hi, since), upTo)
	if s.shelf.long.spend(hash, rows.bytes()); err != nil || end < since {
		return rows, end, err
	}
	rows.AppendAll(newer.until(hi).Slice)
	return rows, hi, nil
}

// shed drops the rows up to floor with their room, and returns the bytes that it has freed.
func (g *held) shed(floor int64) int64 {
	was := g.bytes
	if g.drop(floor, 0) > 0 && 2*g.rows.Cap() > 3*g.rows.Len() {
		g.rows.Slice = g.rows.Clone(0)
		g.bytes = g.rows.bytes()
	}
	return was - g.bytes
}
