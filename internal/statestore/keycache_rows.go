// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/statestore/keyenc"
	"github.com/millrace/millrace/internal/statestore/slab"
)

// A Row is one window or session of a key.
type Row[V any] struct {
	Start     int64 // of the window or session, ms since the Unix epoch
	End       int64 // of a session: its last ms, inclusive
	Value     V
	Timestamp int64 // of the value, ms since the Unix epoch
}

// A rowList is a list of [cachedRow], each followed by its value.
type rowList struct{ slab.Slice }

// typedRow is an element of a rowList.
type typedRow[V any] struct {
	head  cachedRow
	value V
}

func (s *core) newRows() rowList { return rowList{s.rowType.Make(0)} }

func (l rowList) at(i int) *cachedRow { return slab.As[cachedRow](l.At(i)) }
func (l rowList) from(i int) rowList  { return rowList{l.From(i)} }

// insert inserts a row at position i, and returns it for the caller to fill in.
func (l *rowList) insert(i int) *cachedRow { return slab.As[cachedRow](l.Insert(i)) }

// until returns the rows up to a time.
func (l rowList) until(time int64) rowList {
	n := l.Len()
	if n > 0 && l.at(n-1).time > time {
		n = sort.Search(n, func(i int) bool { return l.at(i).time > time })
	}
	return rowList{l.UpTo(n)}
}

// bytes returns the memory of the list and its values.
func (l rowList) bytes() int64 {
	n := l.Bytes()
	for i := range l.Len() {
		n += int64(l.at(i).vlen)
	}
	return n
}

// useKeyCache enables the key cache, which holds the recent rows of each key (keycache.go). The argument is how far
// back lookups reach, in ms.
func (s *core) useKeyCache(needed int64) {
	s.clock.needed = needed
	s.keyCache, s.maxCommitted, s.keepNewer = newKeyCache(s.rowType, s.values.slab), maxCommittedWithKeyCache, true
	s.limitKeyCache()
}

// limitKeyCache brings the limits of the key cache up to date.
func (s *core) limitKeyCache() {
	s.keyCacheLimit, s.keyCache.timesLimit = s.cacheBytes(), s.share.Beside(s.opt.CacheBytes)/2
}

// keyCacheKey extracts the encoded key from a stored key that this store has built. The result is valid until the next
// call.
func (s *core) keyCacheKey(row []byte) []byte {
	s.keyCacheKeyBuf = slices.Grow(s.keyCacheKeyBuf[:0], len(row))
	key, _, _ := keyenc.Unescape(s.keyCacheKeyBuf, s.clock.rows.Key(row))
	return key
}

// reach returns the highest time that a row can have.
func (s *core) reach() int64 {
	if s.clock == nil {
		return never
	}
	return s.clock.now.reach
}

// updateKeyCache applies a change of c to the key cache. Call it before markDirty, so that it can tell whether c has
// already changed since the last commit began.
func (s *core) updateKeyCache(c *entry) {
	row := s.young.key(c)
	rows := s.clock.rows
	key := s.keyCacheKey(row)
	hash, time, rest := s.hash(key), rows.Time(row), rows.Rest(row)
	var fresh bool
	if c.OK {
		r := cachedRow{time: time, rest: rest, timestamp: c.Timestamp, vlen: s.valueBytes(c.value()), cell: c.index + 1}
		fresh = s.keyCache.put(hash, key, &r, c.value(), s.clock.floor, s.cacheBytes())
	} else {
		fresh = s.keyCache.remove(hash, key, time, rest)
	}
	if fresh && time > s.keyCache.discardedUpTo && c.state&cellDirty == 0 {
		c.state |= cellFresh
	}
}

// valueBytes returns the memory of v outside its cell.
func (s *core) valueBytes(v slab.Ref) uint32 {
	switch {
	case s.flat:
		return 0
	case s.values.length != nil:
		return uint32(s.values.length(v))
	default:
		return s.typicalBytes
	}
}

// cellFromKeyCache returns the cell of the row in s.keyBuf if the key cache knows its value, and otherwise nil.
func (s *core) cellFromKeyCache(hash uint64) *entry {
	rows := s.clock.rows
	key, time, rest := s.keyCacheKey(s.keyBuf), rows.Time(s.keyBuf), rows.Rest(s.keyBuf)
	held, since := s.keyCache.rowsFrom(s.hash(key), key, time)
	if time <= since {
		return nil
	}
	e := s.ensureEntry(hash, stampLen)
	e.Timestamp, e.OK, e.state = 0, false, cellLoaded|cellLent
	for i := 0; i < held.Len() && held.at(i).time == time; i++ {
		if r := held.at(i); r.rest == rest {
			s.values.slab.Copy(e.value(), r.value())
			e.Timestamp, e.OK = r.timestamp, true
		}
	}
	return e
}

// cachedRows returns the rows of an encoded key from time lo up to the returned time. That time is at least hi, unless
// the rows are too many to return at once (keycache_long.go). The rows are valid until the next call on the store. Rows
// that the key cache lacks are read by a scan, and the callback returns the key ranges for that scan.
func (s *core) cachedRows(key []byte, lo, hi int64, upTo func(hi int64) (span, error)) (rows rowList, end int64, err error) {
	if s.keyCache == nil {
		return s.readRows(key, lo, hi, upTo)
	}
	hash := s.hash(key)
	s.prefetching.lookedUp(hash)
	lo = max(lo, never+1) // so that lo-1 does not overflow; no row has the minimum time
	newer, since := s.keyCache.rowsFrom(hash, key, lo)
	if lo > since {
		if newer.Len() == 0 && lo <= s.keyCache.times.Newest() {
			s.misses.Filtered++
		}
		return newer, math.MaxInt64, nil
	}
	return s.missingRows(hash, key, lo, hi, since, newer, upTo)
}

// missingRows does the work of cachedRows if the key's older rows are not cached. The argument since is the time after
// which its rows are cached, and the list has those rows.
func (s *core) missingRows(hash uint64, key []byte, lo, hi, since int64, newer rowList, upTo func(hi int64) (span, error)) (rowList, int64, error) {
	h := s.keyCache
	h.askedLast = lo
	if lo > h.completeAfter {
		if rows, err := s.recall(hash, key, since, newer); rows.Len() > 0 || err != nil {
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
		return rowList{}, 0, err
	}
	if end == since {
		rows.AppendAll(newer.Slice)
		end = math.MaxInt64
	}
	if limit := s.cacheBytes(); end == math.MaxInt64 && fitsKeyCache(rows, limit) {
		h.fill(hash, key, lo, rows, limit)
	} else {
		h.long.add(hash, rows.bytes())
	}
	if end == math.MaxInt64 && rows.Len() == newer.Len() {
		s.countFutile(lo)
	}
	return rows, end, nil
}

// readRows reads the uncached rows of one key, from time lo up to the returned time. That time is hi, unless the rows
// exceed pageBytes first.
func (s *core) readRows(key []byte, lo, hi int64, upTo func(hi int64) (span, error)) (list rowList, end int64, err error) {
	sp, err := upTo(hi)
	if err != nil {
		return list, 0, s.failed(err)
	}
	sp.unchanged = s.keyCache != nil && !s.keyCache.hidden
	sp.unwritten = lo > s.writtenUpTo
	rows, page, sc := s.clock.rows, s.pageBytes(), s.openScanOf(s.buffersWith(key), sp, Forward)
	list = s.newRows()
	for size := int64(0); sc.next(); {
		n := list.Len()
		if sp.few && (n == maxCopiedRows || size > maxCopiedBytes) {
			return rowList{}, 0, errors.Join(errMany, sc.close())
		}
		if len(sc.key) < rows.Least() {
			sc.fail(fmt.Errorf("key %x: %w", sc.key, ErrDamaged))
			break
		}
		time := rows.Time(sc.key)
		if size+int64(n)*s.rowType.Size() > page && time > list.at(n-1).time {
			return list, time - 1, sc.close()
		}
		r := list.insert(n)
		*r = cachedRow{time: time, rest: rows.Rest(sc.key), timestamp: sc.timestamp, vlen: s.valueBytes(sc.value)}
		s.values.slab.Copy(r.value(), sc.value)
		size += int64(r.vlen)
	}
	return list, hi, sc.err
}
