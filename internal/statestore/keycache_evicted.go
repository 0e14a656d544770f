// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"math"

	"github.com/millrace/millrace/internal/statestore/keyenc"
	"github.com/millrace/millrace/internal/statestore/latest"
)

// The key cache (keycache.go) holds the recent rows of each key. The window of a join or the gap of a session often
// spans more rows than fit, so keys are evicted. Even then, most lookups need no evicted row: their key is new, or all
// its rows arrived a moment ago.
//
// To recognize these lookups, the cache remembers the time of each evicted key's newest row. A lookup reads the write
// buffers and the backing store only if it reaches back to that time. An exact time takes 18 to 32 bytes, and an
// approximate one 2 bytes. If the key has only one row, the cache also keeps a note, which is a number that identifies
// the row. That row is then read by a point lookup, which is cheaper than a scan.

// evictions summarizes the keys that are not in the key cache.
type evictions struct {
	completeAfter int64        // uncached keys have no rows after this time, except for the keys in the table below
	times         latest.Table // by key hash, the time of the newest row and its note
	timesLimit    int64        // the memory limit of that table, in bytes
	// unneededUpTo is the time up to which the operator no longer reads rows, as of the last commit. If one of these
	// old rows changes, the field is reset to the minimum time.
	unneededUpTo int64
	askedFrom    int64 // earliest time that a lookup has asked for since the last eviction, or notAsked
	askedLast    int64 // earliest time that the last cache miss asked for

	unsurveyed int64 // rows up to this time existed before the cache, so their keys are unknown (keycache_survey.go)
	futile     int64 // number of scans of those rows that found nothing
}

const notAsked = math.MaxInt64

// sinceOf returns a time after which a key that is not in the key cache has no row.
func (v *evictions) sinceOf(hash uint64) int64 {
	time, _ := v.times.Of(hash)
	return max(v.completeAfter, time)
}

// dropTimes frees the table of times.
func (v *evictions) dropTimes() {
	v.completeAfter, v.times = max(v.completeAfter, v.times.Newest()), latest.Table{}
}

// expire records that the rows up to floor have expired, or are not needed any more.
func (v *evictions) expire(floor int64) {
	if v.unneededUpTo = floor; v.times.Newest() <= floor {
		v.dropTimes()
	}
}

// stale returns the time up to which rows are rarely looked up.
func (v *evictions) stale() int64 {
	stale := max(v.completeAfter, v.unneededUpTo)
	if v.askedFrom > stale && v.askedFrom != notAsked {
		return v.askedFrom - 1
	}
	return stale
}

// evict remembers the newest time of each key in g, a part of the key cache that is being dropped.
func (h *keyRowCache) evict(g *generation) {
	stale, newest, wanted := h.stale(), h.times.Newest(), 0
	h.askedFrom = notAsked
	for i := range uint32(g.n) {
		if e := g.at(i); e.OK { // else it has moved to another generation
			time := e.keyRows().newest()
			if newest = max(newest, time); time > stale {
				wanted++
			}
		}
	}
	if newest <= stale || !h.times.Reserve(wanted, stale, h.timesLimit) {
		h.completeAfter = max(h.completeAfter, newest)
		h.dropTimes()
		return
	}
	h.completeAfter = stale
	for i := range uint32(g.n) {
		if e := g.at(i); e.OK && e.keyRows().newest() > stale {
			h.times.Raise(e.hash, e.keyRows().newest(), h.noteOf(e.keyRows()))
		}
	}
}

// noteOf returns the note that identifies a key's only row after completeAfter. It returns 0 if the key may have more
// rows. The note and the row's time are enough to rebuild the row's stored key.
func (h *keyRowCache) noteOf(g *keyRows) uint32 {
	n := g.rows.Len()
	if g.since > h.completeAfter || n == 0 || n > 1 && g.rows.at(n-2).time > h.completeAfter {
		return 0
	}
	return h.note(g.rows.at(n-1).time, g.rows.at(n-1).rest)
}

// note returns the note of a row: its shortRest + 1, or 0 if that is too large.
func (h *keyRowCache) note(time, rest int64) uint32 {
	if short := h.shortRest(time, rest); uint64(short) < math.MaxUint32 {
		return uint32(short) + 1
	}
	return 0
}

// shortRest converts cachedRow.rest to a small number. For a session, that field is the start, and the result is the
// session's length. shortRest is its own inverse.
func (h *keyRowCache) shortRest(time, rest int64) int64 {
	if h.sessions {
		return time - rest
	}
	return rest
}

// recall reads a key's evicted row by its note, if the key has only one uncached row. The last two arguments are the
// time after which the key's rows are cached, and those rows. The result is the evicted row followed by the cached
// rows, or an empty list if the key needs a scan.
func (s *core) recall(hash uint64, key []byte, since int64, newer rowList) (rowList, error) {
	h := s.keyCache
	time, note := h.times.Of(hash)
	// The note may belong to another key with the same hash. Unless sequence numbers are unique in the store, such a
	// note could match a row of this key by chance. In that case, it is not trusted for a key that is cached.
	if note == 0 || time != since || !h.numbered && h.find(hash, key) != nil {
		return rowList{}, nil
	}
	rows := s.newRows()
	rows.Grow(1 + newer.Len())
	r := rows.insert(0)
	*r = cachedRow{time: time, rest: h.shortRest(time, int64(note-1))}
	if ok, err := s.readRow(key, r); !ok {
		return rowList{}, err // the note may be another key's
	}
	rows.AppendAll(newer.Slice)
	if limit := s.cacheBytes(); fitsKeyCache(rows, limit) {
		h.times.Remove(hash) // so that the key's next eviction has a note too
		h.fill(hash, key, h.completeAfter+1, rows, limit)
		s.memory()
	}
	return rows, nil
}

// evictedRow returns the stored key and hash of the row that recall would probably read from the backing store.
func (s *core) evictedRow(key []byte) (row []byte, hash uint64, ok bool) {
	h := s.keyCache
	time, note := h.times.Of(s.hash(key))
	if note == 0 || time < h.askedLast || time > s.writtenUpTo {
		return nil, 0, false
	}
	s.encodeRow(key, time, h.shortRest(time, int64(note-1)))
	return s.keyBuf, s.hash(s.keyBuf), true
}

// encodeRow puts the stored key of a row into s.keyBuf.
func (s *core) encodeRow(key []byte, time, rest int64) {
	switch layout := s.clock.rows.(type) {
	case keyenc.Window:
		s.keyBuf = layout.Append(s.keyBuf[:0], key, time, uint32(rest))
	case keyenc.Session:
		s.keyBuf = layout.Append(s.keyBuf[:0], key, time, rest)
	}
}

// readRow looks up the row of key that r.time and r.rest identify, fills in r, and reports whether the row exists.
func (s *core) readRow(key []byte, r *cachedRow) (ok bool, err error) {
	s.encodeRow(key, r.time, r.rest)
	if s.readJournal(r) {
		return true, nil
	}
	if e := s.openRow(); e != nil {
		s.values.slab.Copy(r.value(), e.lend())
		r.timestamp, r.vlen = e.Timestamp, e.vlen
		return e.OK, nil
	}
	body, ok, found := inBuffers(s.buffersWith(key), s.hash(s.keyBuf), s.keyBuf)
	if body = append(s.valBuf[:0], body...); !found {
		body, ok, err = s.readBase(body, s.hash(s.keyBuf), s.keyBuf)
	}
	if err != nil || !ok {
		return false, s.failed(err)
	}
	s.valBuf = body
	r.timestamp, err = s.values.decodeBody(r.value(), body)
	r.vlen = s.valueBytes(r.value())
	return err == nil, s.failed(err)
}

// openRow returns the entry of the row in s.keyBuf if that row has changed since the last Seal, and otherwise nil. The
// row must be one that the key cache lacks.
func (s *core) openRow() *entry {
	if len(s.dirty) == 0 || !s.keyCache.hidden {
		return nil
	}
	s.indexLoose()
	if e := s.young.find(s.hash(s.keyBuf), s.keyBuf); e != nil && e.state&cellDirty != 0 {
		return e
	}
	return nil
}
