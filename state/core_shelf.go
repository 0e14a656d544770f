// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"
	"slices"
	"unsafe"
)

// A shelf holds decoded rows, sorted by time under each key. Stores that read the rows of one key with
// each record have one: join buffers, sessions and sliding windows. Every change of a row, also in the open layer,
// is made here as well.
//
// The shelf knows which rows it lacks: of each key it has all rows after some time. A lookup from a later
// time on reads neither layers nor base. If records arrive roughly in order of time, that answers nearly
// all lookups. Keys that have not been used for long are evicted with their generation (core_evicted.go).
type shelf[V any] struct {
	young, old           *generation[held[V]]
	youngBytes, oldBytes int64         // memory of the rows in the young and in the old generation
	sessions             bool          // the rest of a row is a time
	numbered             bool          // the rest of a row is its number, which no other row of the store has
	recalled             [1]heldRow[V] // what recall has read last
	long                 longKeys
	scanRest             int64 // scans that are still to read nothing for the shelf, of any key: too many have over mostHeld rows to note each
	evictions
	// discardedUpTo is the latest time of rows that were dropped before they were committed. The
	// changelog may still hold them, so their removal has to be written.
	discardedUpTo int64

	// The other fields belong to the open layer. Its loose entries are not in the hash table; they are
	// reached only through a shelf row. Most rows that are put are new, and most that are removed were
	// put recently, so the hash table would rarely be used.
	indexed      int      // entries of core.dirty before this position are in the hash table
	hashedUpTo   int64    // no entry in the hash table has a later time
	free         []uint32 // loose entries whose rows were removed
	needsIndex   bool     // rows that led to loose entries may have been dropped: these must get into the hash table
	hidden       bool     // the layer may have changes of rows that the shelf lacks
	rotated      bool     // the old generation may have changes of the layer
	reuseEntries bool     // an entry whose row was put and removed within the layer serves the next row
}

// held are the rows of one key.
type held[V any] struct {
	since int64        // all rows after this time are in rows, and no others
	rows  []heldRow[V] // in order of time and rest; the first ones may have expired
	bytes int64        // this key's part of the shelf's youngBytes or oldBytes
}

// A heldRow is a row. Its time and rest are those of [rowLayout].
type heldRow[V any] struct {
	time, rest int64
	timestamp  int64
	value      V
	vlen       uint32 // memory of the value outside the row
	cell       uint32 // index of its entry in the open layer + 1. The entry may be that of another row by now
}

// assign is *r = *from for a row that was just written. The compiler copies a whole struct in wider words than it has written
// it in, and the processor then waits until all earlier writes have reached its cache.
func (r *heldRow[V]) assign(from *heldRow[V]) {
	r.time, r.rest, r.timestamp, r.value, r.vlen, r.cell = from.time, from.rest, from.timestamp, from.value, from.vlen, from.cell
}

// never is before all times.
const never = math.MinInt64

func newShelf[V any]() *shelf[V] {
	h := &shelf[V]{discardedUpTo: never, hashedUpTo: never}
	h.forget(never)
	return h
}

// forget drops all rows. Rows up to completeAfter may exist in layers and base.
func (h *shelf[V]) forget(completeAfter int64) {
	h.young, h.old = newGeneration[held[V]](), newGeneration[held[V]]()
	h.youngBytes, h.oldBytes, h.needsIndex, h.hidden = 0, 0, true, true
	h.evictions = evictions{
		completeAfter: completeAfter, unsurveyed: completeAfter, timesLimit: h.timesLimit, unneededUpTo: never, askedFrom: notAsked,
	}
}

// startLayer resets what belongs to the open layer.
func (h *shelf[V]) startLayer() {
	h.indexed, h.free, h.needsIndex, h.hidden, h.rotated = 0, h.free[:0], false, false, false
	h.hashedUpTo = never
}

// memory returns the memory of the whole shelf.
func (h *shelf[V]) memory() int64 {
	return h.youngBytes + max(h.young.bytes, h.young.spare) + h.oldMemory() + h.times.Bytes()
}

func (h *shelf[V]) oldMemory() int64 { return h.oldBytes + h.old.bytes }

// trim rotates the generations if the young one takes more than half of limit. The new one gets the table of the dropped
// one, if that fits.
func (h *shelf[V]) trim(limit int64) {
	if h.youngBytes+h.young.bytes <= limit/2 {
		return
	}
	dropped := h.old
	if h.rotate(); max(dropped.bytes, dropped.spare) <= limit/2 {
		dropped.reset()
		h.young = dropped
	}
}

// trimIdle rotates the generations if both together take more than limit.
func (h *shelf[V]) trimIdle(limit int64) {
	if h.memory()-h.times.Bytes() > limit {
		h.rotate()
	}
}

// rotate drops the old generation, and the young one becomes old.
func (h *shelf[V]) rotate() {
	h.evict(h.old)
	h.hidden, h.rotated = h.hidden || h.rotated, true
	h.old, h.young = h.young, newGeneration[held[V]]()
	h.oldBytes, h.youngBytes, h.needsIndex = h.youngBytes, 0, true
}

// find returns the rows of a key, or nil if the key is not here. They move to the young generation.
func (h *shelf[V]) find(hash uint64, key []byte) *held[V] {
	e := h.young.find(hash, key)
	if e != nil {
		return &e.cell.Value
	}
	was := h.old.find(hash, key)
	if was == nil || !was.cell.OK {
		return nil
	}
	g := moveKey(h.young, was, key)
	h.youngBytes += g.bytes
	h.oldBytes -= g.bytes
	return g
}

// moveKey moves the rows of a key from their entry to another generation.
func moveKey[V any](to *generation[held[V]], was *entry[held[V]], key []byte) *held[V] {
	c := &to.add(was.hash, key, 0).cell
	c.Value, c.OK = was.cell.Value, true
	was.unload()
	return &c.Value
}

// add returns the rows of a key, which it adds if it is not here. The caller sets them.
func (h *shelf[V]) add(hash uint64, key []byte) *held[V] {
	if g := h.find(hash, key); g != nil {
		return g
	}
	e := h.young.add(hash, key, 0)
	e.cell.OK = true
	return &e.cell.Value
}

// A spot is the place of a row on the shelf, or the place where it would be inserted. It is valid until
// the next call.
type spot[V any] struct {
	held *held[V] // rows of the key; nil: there are none here
	at   int      // position in held.rows
	finding
}

// A finding is what the shelf knows of a row. With more than four fields, the compiler would keep a spot out of registers.
type finding struct {
	found bool
	known bool // the shelf has all rows of this time: without found there is no such row
	first bool // the key has no row at all after completeAfter
}

// seek returns the spot of a row that is about to change.
func (h *shelf[V]) seek(hash uint64, key []byte, time, rest int64) spot[V] {
	if time <= h.unneededUpTo { // only the shelf may know of the change
		h.unneededUpTo = never
	}
	g := h.find(hash, key)
	if g == nil {
		if since := h.sinceOf(hash); time > since {
			return spot[V]{finding: finding{known: true, first: since == h.completeAfter}}
		}
	}
	if g != nil && time > g.since {
		if at, found := g.search(time, rest); found || len(g.rows)-at <= mostMoved || !h.shorten(hash, g, at) {
			return spot[V]{g, at, finding{found: found, known: true}}
		}
	}
	h.hidden = true
	h.times.DropNote(hash)
	return spot[V]{}
}

// put adds or replaces a row. fresh reports that the row certainly did not exist. Rows up to floor have
// expired; limit is the memory for all rows.
func (h *shelf[V]) put(hash uint64, key []byte, r heldRow[V], floor, limit int64) (fresh bool) {
	h.trim(limit)
	p := h.seek(hash, key, r.time, r.rest)
	if !p.known {
		return false
	}
	h.set(p, hash, key, &r, floor, limit)
	return !p.found
}

// set writes a row to the spot that seek returned. The rows up to floor, which is before it, and unneeded ones are
// dropped only for their room: a look at the oldest row is one more miss of the processor's cache.
func (h *shelf[V]) set(p spot[V], hash uint64, key []byte, r *heldRow[V], floor, limit int64) {
	g := p.held
	if floor = max(floor, h.unneededUpTo); g == nil {
		e := h.young.add(hash, key, 0)
		g = &e.cell.Value
		*g, e.cell.OK = held[V]{since: h.sinceOf(hash)}, true
	}
	was := g.bytes
	if p.found {
		g.bytes += int64(r.vlen) - int64(g.rows[p.at].vlen)
	} else {
		room := cap(g.rows)
		if len(g.rows) == room {
			p.at -= g.makeRoom(floor)
		}
		n := len(g.rows)
		if g.rows = slices.Grow(g.rows, 1)[:n+1]; p.at < n {
			copy(g.rows[p.at+1:], g.rows[p.at:])
		}
		g.bytes += int64(r.vlen) + int64(cap(g.rows)-room)*int64(unsafe.Sizeof(*r))
	}
	g.rows[p.at].assign(r)
	most := limit / 4
	if g.bytes > most {
		g.drop(floor, 0)
		most -= most / 8 // with less room than that, nearly each row would move all others
	}
	h.youngBytes += g.bytes - was
	if g.bytes > most { // this key alone would evict all others
		h.youngBytes -= g.bytes
		*g = held[V]{since: g.rows[len(g.rows)-1].time}
		h.needsIndex, h.hidden = true, true
	}
}

// remove removes a row. fresh reports that the row certainly did not exist.
func (h *shelf[V]) remove(hash uint64, key []byte, time, rest int64) (fresh bool) {
	p := h.seek(hash, key, time, rest)
	h.unset(p)
	return p.known && !p.found
}

// unset removes the row at the spot that seek returned.
func (h *shelf[V]) unset(p spot[V]) {
	if !p.found {
		return
	}
	g := p.held
	g.bytes -= int64(g.rows[p.at].vlen)
	h.youngBytes -= int64(g.rows[p.at].vlen)
	last := len(g.rows) - 1
	if p.at < last {
		copy(g.rows[p.at:], g.rows[p.at+1:])
	}
	g.rows[last], g.rows = heldRow[V]{}, g.rows[:last]
}

// rowsFrom returns the rows of a key from time lo on, valid until the next call. Those up to since are missing.
func (h *shelf[V]) rowsFrom(hash uint64, key []byte, lo int64) (rows []heldRow[V], since int64) {
	h.askedFrom = min(h.askedFrom, lo)
	g := h.find(hash, key)
	if g == nil {
		return nil, h.sinceOf(hash)
	}
	at, _ := g.search(lo, math.MinInt64)
	return g.rows[at:], g.since
}

// peekFrom is rowsFrom without moving the key to the young generation: it is hardly used again. It returns
// false if rows may be missing.
func (h *shelf[V]) peekFrom(hash uint64, key []byte, lo int64) ([]heldRow[V], bool) {
	e := h.young.find(hash, key)
	if e == nil {
		e = h.old.find(hash, key)
	}
	if e == nil || !e.cell.OK || lo <= e.cell.Value.since {
		return nil, false
	}
	g := &e.cell.Value
	at, _ := g.search(lo, math.MinInt64)
	return g.rows[at:], true
}

// fill stores rows, which are all rows of a key from time lo on, and keeps the slice. They fit the shelf.
func (h *shelf[V]) fill(hash uint64, key []byte, lo int64, rows []heldRow[V], limit int64) {
	h.trim(limit)          // may evict this key
	h.times.DropNote(hash) // changes on the shelf would not reach it
	g, n := h.add(hash, key), rowBytes(rows)
	h.youngBytes += n - g.bytes
	*g = held[V]{since: lo - 1, rows: rows, bytes: n}
}

// fitsShelf reports whether rows that were read are worth their place on a shelf of limit bytes.
func fitsShelf[V any](rows []heldRow[V], limit int64) bool { return rowBytes(rows) <= limit/8 }

func rowBytes[V any](rows []heldRow[V]) int64 {
	n := int64(cap(rows)) * int64(unsafe.Sizeof(heldRow[V]{}))
	for i := range rows {
		n += int64(rows[i].vlen)
	}
	return n
}

// newest returns a time after which the key has no row.
func (g *held[V]) newest() int64 {
	if n := len(g.rows); n > 0 {
		return max(g.since, g.rows[n-1].time)
	}
	return g.since
}

// search returns the position of a row, or the one where it would be inserted.
func (g *held[V]) search(time, rest int64) (int, bool) {
	n := len(g.rows)
	if n == 0 || g.rows[n-1].before(time, rest) {
		return n, false // the usual case: the row is the newest
	}
	lo, hi := 0, n
	for step := 1; hi-step > lo; step *= 2 { // most rows that are looked for are among the newest
		if g.rows[hi-step].before(time, rest) {
			lo = hi - step + 1
			break
		}
		hi -= step
	}
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if g.rows[mid].before(time, rest) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, g.rows[lo].time == time && g.rows[lo].rest == rest
}

func (r *heldRow[V]) before(time, rest int64) bool {
	return r.time < time || r.time == time && r.rest < rest
}

// makeRoom makes room for a row, and returns how many rows up to floor it has removed for that. The slice grows by half
// only: its spare room fills with expired rows, which keep their values.
func (g *held[V]) makeRoom(floor int64) int {
	n := len(g.rows)
	dropped := g.drop(floor, n/8)
	if dropped == 0 && n >= 4 {
		g.rows = append(slices.Grow([]heldRow[V](nil), n+n/2), g.rows...)
	}
	return dropped
}

// drop removes the rows up to floor if they are more than least, and returns how many it has removed.
func (g *held[V]) drop(floor int64, least int) int {
	if least >= len(g.rows) || g.rows[least].time > floor {
		return 0
	}
	n := 0
	for ; n < len(g.rows) && g.rows[n].time <= floor; n++ {
		g.bytes -= int64(g.rows[n].vlen)
	}
	g.since = g.rows[n-1].time
	g.rows = slices.Delete(g.rows, 0, n)
	return n
}
