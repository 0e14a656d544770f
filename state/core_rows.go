// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/state/internal/keyenc"
)

// A Row is one of the rows of a key.
type Row[V any] struct {
	Start     int64 // of the window or session, ms since the Unix epoch
	End       int64 // of a session: its last ms, inclusive
	Value     V
	Timestamp int64 // of the value, ms since the Unix epoch
}

// useShelf gives the store a shelf, for rows that are needed for so many ms.
func (s *core[V]) useShelf(needed int64) {
	s.clock.needed = needed
	s.shelf, s.maxCommitted, s.keepNewer = newShelf[V](), maxCommittedWithShelf, true
	s.limitShelf()
}

// limitShelf brings the limits of the shelf up to date.
func (s *core[V]) limitShelf() {
	s.shelfLimit, s.shelf.timesLimit = s.cacheBytes(), s.share.beside(s.opt.CacheBytes)/2
}

// shelfKey returns the encoded key of a row that the store has made, valid until the next call.
func (s *core[V]) shelfKey(row []byte) []byte {
	s.shelfKeyBuf = slices.Grow(s.shelfKeyBuf[:0], len(row))
	key, _, _ := keyenc.Unescape(s.shelfKeyBuf, s.clock.rows.Key(row))
	return key
}

// reach returns the highest time that a row can have.
func (s *core[V]) reach() int64 {
	if s.clock == nil {
		return never
	}
	return s.clock.now.reach
}

// updateShelf makes a change of c on the shelf as well. It is called before markDirty, and so sees
// whether this is the first change in the open layer.
func (s *core[V]) updateShelf(c *Cell[V]) {
	row := s.young.key(s.young.at(c.index))
	rows := s.clock.rows
	key := s.shelfKey(row)
	hash, time, rest := s.hash(key), rows.Time(row), rows.Rest(row)
	var fresh bool
	if c.OK {
		r := heldRow[V]{time: time, rest: rest, timestamp: c.Timestamp, value: c.Value, vlen: s.valueBytes(c.Value), cell: c.index + 1}
		fresh = s.shelf.put(hash, key, r, s.clock.floor, s.cacheBytes())
	} else {
		fresh = s.shelf.remove(hash, key, time, rest)
	}
	if fresh && time > s.shelf.discardedUpTo && c.state&cellDirty == 0 {
		c.state |= cellFresh
	}
}

// valueBytes returns the memory of v outside its cell.
func (s *core[V]) valueBytes(v V) uint32 {
	switch {
	case s.flat:
		return 0
	case s.valueLen != nil:
		return uint32(s.valueLen(v))
	default:
		return s.typicalBytes
	}
}

// cellFromShelf returns the cell of keyBuf if the shelf knows its value, else nil.
func (s *core[V]) cellFromShelf(hash uint64) *Cell[V] {
	rows := s.clock.rows
	key, time, rest := s.shelfKey(s.keyBuf), rows.Time(s.keyBuf), rows.Rest(s.keyBuf)
	held, since := s.shelf.rowsFrom(s.hash(key), key, time)
	if time <= since {
		return nil
	}
	e := s.ensureEntry(hash, stampLen)
	c := &e.cell
	var none V
	c.Value, c.Timestamp, c.OK, c.state = none, 0, false, cellLoaded|cellLent
	for i := range held {
		if r := &held[i]; r.time != time {
			break
		} else if r.rest == rest {
			c.Value, c.Timestamp, c.OK = r.value, r.timestamp, true
		}
	}
	return c
}

// heldRows returns the rows of an encoded key from time lo to end, valid until the next call on the store. end is hi or later,
// unless the rows up to hi fill more than a page (core_long.go). If the shelf lacks those up to a time, they are read from
// layers and base, in the span that upTo returns.
func (s *core[V]) heldRows(key []byte, lo, hi int64, upTo func(hi int64) (span, error)) (rows []heldRow[V], end int64, err error) {
	if s.shelf == nil {
		return s.readRows(key, lo, hi, upTo)
	}
	hash := s.hash(key)
	s.warmth.lookedUp(hash)
	lo = max(lo, never+1) // no row has that time, and fill needs the one before
	newer, since := s.shelf.rowsFrom(hash, key, lo)
	if lo > since {
		if len(newer) == 0 && lo <= s.shelf.times.Newest() {
			s.misses.Filtered++
		}
		return newer, math.MaxInt64, nil
	}
	return s.missingRows(hash, key, lo, hi, since, newer, upTo)
}

// missingRows is heldRows where the shelf has only the newer rows, those after since.
func (s *core[V]) missingRows(hash uint64, key []byte, lo, hi, since int64, newer []heldRow[V], upTo func(hi int64) (span, error)) ([]heldRow[V], int64, error) {
	h := s.shelf
	h.askedLast = lo
	if lo > h.completeAfter {
		if rows, err := s.recall(hash, key, since, newer); rows != nil || err != nil {
			return rows, math.MaxInt64, err
		}
	}
	defer s.memory()
	if h.long.has(hash) {
		s.misses.Long++
		return s.longRows(hash, key, lo, hi, since, newer, upTo)
	}
	s.misses.Single++
	rows, end, err := s.readRows(key, lo, since, upTo)
	if err != nil {
		return nil, 0, err
	}
	if end == since {
		rows, end = append(rows, newer...), math.MaxInt64
	}
	if limit := s.cacheBytes(); end == math.MaxInt64 && fitsShelf(rows, limit) {
		h.fill(hash, key, lo, rows, limit)
	} else {
		h.long.add(hash, rowBytes(rows))
	}
	if end == math.MaxInt64 && len(rows) == len(newer) {
		s.countFutile(lo)
	}
	return rows, end, nil
}

// readRows reads the rows of one key from lo to end from layers and base. The shelf has none of them. end is hi, unless a page
// is full before.
func (s *core[V]) readRows(key []byte, lo, hi int64, upTo func(hi int64) (span, error)) (list []heldRow[V], end int64, err error) {
	sp, err := upTo(hi)
	if err != nil {
		return nil, 0, s.failed(err)
	}
	sp.unchanged = s.shelf != nil && !s.shelf.hidden
	sp.unwritten = lo > s.writtenUpTo
	rows, page, sc := s.clock.rows, s.pageBytes(), s.openScanOf(s.layersWith(key), sp, Forward)
	for size := int64(0); sc.next(); size += int64(list[len(list)-1].vlen) {
		if sp.few && (len(list) == mostHeld || size > mostHeldBytes) {
			return nil, 0, errors.Join(errMany, sc.close())
		}
		if len(sc.key) < rows.Least() {
			sc.fail(fmt.Errorf("key %x: %w", sc.key, ErrDamaged))
			break
		}
		time := rows.Time(sc.key)
		if n := len(list); size+int64(n)*int64(unsafe.Sizeof(list[0])) > page && time > list[n-1].time {
			return list, time - 1, sc.close()
		}
		list = append(list, heldRow[V]{time: time, rest: rows.Rest(sc.key), timestamp: sc.timestamp, value: sc.value, vlen: s.valueBytes(sc.value)})
	}
	return list, hi, sc.err
}
