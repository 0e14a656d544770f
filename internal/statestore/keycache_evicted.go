// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"math"

	"github.com/millrace/millrace/internal/statestore/keyenc"
	"github.com/millrace/millrace/internal/statestore/latest"
)

// The window of a join or the gap of a session often spans more rows than the shelf holds. Most keys that are looked up
// then still have no row outside it: they are new, or their partner came a moment ago. So the shelf remembers the time of
// each evicted key's newest row, in 18 to 32 bytes, or roughly in 2. Only lookups that reach back to this time read
// layers and base. If the key has only that row, it is read by its whole key: unlike a scan, that skips the
// base's other tables.

// evictions is what a shelf knows of the keys that it does not have.
type evictions struct {
	completeAfter int64        // no such key has a later row, unless times says so
	times         latest.Table // by the hash of the key; a note is that of noteOf
	timesLimit    int64        // bytes
	unneededUpTo  int64        // by the clock at the last Seal; never if the open layer has changed such a row
	askedFrom     int64        // earliest time of the lookups since the last eviction; notAsked: there was none
	askedLast     int64        // earliest time of the last lookup that the shelf could not answer

	unsurveyed int64 // rows up to this time were there when the shelf began, and no pass was tried (keycache_survey.go)
	futile     int64 // scans of them that found nothing
}

const notAsked = math.MaxInt64

// sinceOf returns a time after which a key that is not on the shelf has no row.
func (v *evictions) sinceOf(hash uint64) int64 {
	time, _ := v.times.Of(hash)
	return max(v.completeAfter, time)
}

// dropTimes frees the table of times.
func (v *evictions) dropTimes() {
	v.completeAfter, v.times = max(v.completeAfter, v.times.Newest()), latest.Table{}
}

// expire notes that the rows up to floor have expired, or are not needed any more.
func (v *evictions) expire(floor int64) {
	if v.unneededUpTo = floor; v.times.Newest() <= floor {
		v.dropTimes()
	}
}

// stale returns the time up to which rows are hardly asked for any more.
func (v *evictions) stale() int64 {
	stale := max(v.completeAfter, v.unneededUpTo)
	if v.askedFrom > stale && v.askedFrom != notAsked {
		return v.askedFrom - 1
	}
	return stale
}

// evict notes the keys of a generation that is dropped.
func (h *shelf) evict(g *generation) {
	stale, newest, wanted := h.stale(), h.times.Newest(), 0
	h.askedFrom = notAsked
	for i := range uint32(g.n) {
		if e := g.at(i); e.OK { // else it has moved to another generation
			time := e.held().newest()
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
		if e := g.at(i); e.OK && e.held().newest() > stale {
			h.times.Raise(e.hash, e.held().newest(), h.noteOf(e.held()))
		}
	}
}

// noteOf returns the note of a key's only row after completeAfter, or 0 if the key may have more.
func (h *shelf) noteOf(g *held) uint32 {
	n := g.rows.Len()
	if g.since > h.completeAfter || n == 0 || n > 1 && g.rows.at(n-2).time > h.completeAfter {
		return 0
	}
	return h.note(g.rows.at(n-1).time, g.rows.at(n-1).rest)
}

// note returns the short rest of a row + 1, or 0 if that is too large.
func (h *shelf) note(time, rest int64) uint32 {
	if short := h.shortRest(time, rest); uint64(short) < math.MaxUint32 {
		return uint32(short) + 1
	}
	return 0
}

// shortRest turns the rest of a row into a small number, and back: the start of a session becomes its length.
func (h *shelf) shortRest(time, rest int64) int64 {
	if h.sessions {
		return time - rest
	}
	return rest
}

// recall reads the row that the shelf lacks of a key, if there is only one after completeAfter. newer are the key's rows
// after since. It returns all of them, or none if the key needs a scan.
func (s *core) recall(hash uint64, key []byte, since int64, newer rowList) (rowList, error) {
	h := s.shelf
	time, note := h.times.Of(hash)
	// Where rows have no numbers, the note of another key could fit a row of one that is on the shelf.
	if note == 0 || time != since || !h.numbered && h.find(hash, key) != nil {
		return rowList{}, nil
	}
	rows := s.newRows()
	rows.Grow(1 + newer.Len())
	r := rows.insert(0)
	*r = heldRow{time: time, rest: h.shortRest(time, int64(note-1))}
	if ok, err := s.readRow(key, r); !ok {
		return rowList{}, err // the note may be another key's
	}
	rows.AppendAll(newer.Slice)
	if limit := s.cacheBytes(); fitsShelf(rows, limit) {
		h.times.Remove(hash) // so that the key's next eviction has a note too
		h.fill(hash, key, h.completeAfter+1, rows, limit)
		s.memory()
	}
	return rows, nil
}

// evictedRow returns the row that a lookup of a key would probably recall from the base, and its hash.
func (s *core) evictedRow(key []byte) (row []byte, hash uint64, ok bool) {
	h := s.shelf
	time, note := h.times.Of(s.hash(key))
	if note == 0 || time < h.askedLast || time > s.writtenUpTo {
		return nil, 0, false
	}
	s.encodeRow(key, time, h.shortRest(time, int64(note-1)))
	return s.keyBuf, s.hash(s.keyBuf), true
}

// encodeRow sets keyBuf.
func (s *core) encodeRow(key []byte, time, rest int64) {
	switch layout := s.clock.rows.(type) {
	case keyenc.Window:
		s.keyBuf = layout.Append(s.keyBuf[:0], key, time, uint32(rest))
	case keyenc.Session:
		s.keyBuf = layout.Append(s.keyBuf[:0], key, time, rest)
	}
}

// readRow reads the row of a key that has the time and the rest of r, and reports whether it exists.
func (s *core) readRow(key []byte, r *heldRow) (ok bool, err error) {
	s.encodeRow(key, r.time, r.rest)
	if s.readJournal(r) {
		return true, nil
	}
	if e := s.openRow(); e != nil {
		s.values.slab.Copy(r.value(), e.lend())
		r.timestamp, r.vlen = e.Timestamp, e.vlen
		return e.OK, nil
	}
	body, ok, found := inLayers(s.layersWith(key), s.hash(s.keyBuf), s.keyBuf)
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

// openRow returns the dirty entry of the row in keyBuf, which the shelf lacks, or nil.
func (s *core) openRow() *entry {
	if len(s.dirty) == 0 || !s.shelf.hidden {
		return nil
	}
	s.indexLoose()
	if e := s.young.find(s.hash(s.keyBuf), s.keyBuf); e != nil && e.state&cellDirty != 0 {
		return e
	}
	return nil
}
