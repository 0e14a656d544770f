// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"math"

	"github.com/millrace/millrace/internal/statestore/slab"
)

// A shelf holds decoded rows, sorted by time under each key. Stores that read the rows of one key with
// each record have one: join buffers, sessions and sliding windows. Every change of a row, also in the open layer,
// is made here as well.
//
// The shelf knows which rows it lacks: of each key it has all rows after some time. A lookup from a later
// time on reads neither layers nor base. If records arrive roughly in order of time, that answers nearly
// all lookups. Keys that have not been used for long are evicted with their generation (keycache_evicted.go).
type shelf struct {
	young, old           *generation // the value of an entry is a held
	rowType, valueType   *slab.Type
	youngBytes, oldBytes int64 // memory of the rows in the young and in the old generation
	sessions             bool  // the rest of a row is a time
	numbered             bool  // the rest of a row is its number, which no other row of the store has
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
type held struct {
	since int64   // all rows after this time are in rows, and no others
	rows  rowList // in order of time and rest; the first ones may have expired
	bytes int64   // this key's part of the shelf's youngBytes or oldBytes
}

// shelfEntries is the type of the entries of a shelf.
var shelfEntries = entryType{slab.TypeOf[Cell[held]](), slab.TypeOf[held]()}

// held returns the value of an entry of a shelf.
func (e *entry) held() *held { return slab.As[held](e.value()) }

// A heldRow is a row without its value, which follows it in a [rowList]. Its time and rest are those of [rowLayout].
type heldRow struct {
	time, rest int64
	timestamp  int64
	vlen       uint32 // memory of the value outside the row
	cell       uint32 // index of its entry in the open layer + 1. The entry may be that of another row by now
}

// value returns the value of a row that is in a list.
func (r *heldRow) value() slab.Ref { return slab.After(r) }

// never is before all times.
const never = math.MinInt64

func newShelf(rows, values *slab.Type) *shelf {
	h := &shelf{rowType: rows, valueType: values, discardedUpTo: never, hashedUpTo: never}
	h.forget(never)
	return h
}

// forget drops all rows. Rows up to completeAfter may exist in layers and base.
func (h *shelf) forget(completeAfter int64) {
	h.young, h.old = shelfEntries.newGeneration(), shelfEntries.newGeneration()
	h.youngBytes, h.oldBytes, h.needsIndex, h.hidden = 0, 0, true, true
	h.evictions = evictions{
		completeAfter: completeAfter, unsurveyed: completeAfter, timesLimit: h.timesLimit, unneededUpTo: never, askedFrom: notAsked,
	}
}

// startLayer resets what belongs to the open layer.
func (h *shelf) startLayer() {
	h.indexed, h.free, h.needsIndex, h.hidden, h.rotated = 0, h.free[:0], false, false, false
	h.hashedUpTo = never
}

// memory returns the memory of the whole shelf.
func (h *shelf) memory() int64 {
	return h.youngBytes + max(h.young.bytes, h.young.spare) + h.oldMemory() + h.times.Bytes()
}

func (h *shelf) oldMemory() int64 { return h.oldBytes + h.old.bytes }

// trim rotates the generations if the young one takes more than half of limit. The new one gets the table of the dropped
// one, if that fits.
func (h *shelf) trim(limit int64) {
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
func (h *shelf) trimIdle(limit int64) {
	if h.memory()-h.times.Bytes() > limit {
		h.rotate()
	}
}

// rotate drops the old generation, and the young one becomes old.
func (h *shelf) rotate() {
	h.evict(h.old)
	h.hidden, h.rotated = h.hidden || h.rotated, true
	h.old, h.young = h.young, shelfEntries.newGeneration()
	h.oldBytes, h.youngBytes, h.needsIndex = h.youngBytes, 0, true
}

// find returns the rows of a key, or nil if the key is not here. They move to the young generation.
func (h *shelf) find(hash uint64, key []byte) *held {
	e := h.young.find(hash, key)
	if e != nil {
		return e.held()
	}
	was := h.old.find(hash, key)
	if was == nil || !was.OK {
		return nil
	}
	g := h.addNew(hash, key)
	*g = *was.held()
	h.old.unload(was)
	h.youngBytes += g.bytes
	h.oldBytes -= g.bytes
	return g
}

// addNew adds a key to the young generation. The caller sets its rows.
func (h *shelf) addNew(hash uint64, key []byte) *held {
	e := h.young.add(hash, key, 0)
	e.OK = true
	return e.held()
}

// noRows returns the rows of a key that has none after a time.
func (h *shelf) noRows(since int64) held { return held{since: since, rows: rowList{h.rowType.Make(0)}} }

// A spot is the place of a row on the shelf, or the place where it would be inserted. It is valid until
// the next call.
type spot struct {
	held *held // rows of the key; nil: there are none here
	at   int   // position in held.rows
	finding
}

// A finding is what the shelf knows of a row. With more than four fields, the compiler would keep a spot out of registers.
type finding struct {
	found bool
	known bool // the shelf has all rows of this time: without found there is no such row
	first bool // the key has no row at all after completeAfter
}

// seek returns the spot of a row that is about to change.
func (h *shelf) seek(hash uint64, key []byte, time, rest int64) spot {
	if time <= h.unneededUpTo { // only the shelf may know of the change
		h.unneededUpTo = never
	}
	g := h.find(hash, key)
	if g == nil {
		if since := h.sinceOf(hash); time > since {
			return spot{finding: finding{known: true, first: since == h.completeAfter}}
		}
	}
	if g != nil && time > g.since {
		if at, found := g.search(time, rest); found || g.rows.Len()-at <= mostMoved || !h.shorten(hash, g, at) {
			return spot{g, at, finding{found: found, known: true}}
		}
	}
	h.hidden = true
	h.times.DropNote(hash)
	return spot{}
}

// put adds or replaces a row. fresh reports that the row certainly did not exist. Rows up to floor have
// expired; limit is the memory for all rows.
func (h *shelf) put(hash uint64, key []byte, r *heldRow, v slab.Ref, floor, limit int64) (fresh bool) {
	h.trim(limit)
	p := h.seek(hash, key, r.time, r.rest)
	if !p.known {
		return false
	}
	h.set(p, hash, key, r, v, floor, limit)
	return !p.found
}

// set writes a row to the spot that seek returned. The rows up to floor, which is before it, and unneeded ones are
// dropped only for their room: a look at the oldest row is one more miss of the processor's cache.
func (h *shelf) set(p spot, hash uint64, key []byte, r *heldRow, v slab.Ref, floor, limit int64) {
	g := p.held
	if floor = max(floor, h.unneededUpTo); g == nil {
		g = h.addNew(hash, key)
		*g = h.noRows(h.sinceOf(hash))
	}
	was := g.bytes
	if p.found {
		g.bytes -= int64(g.rows.at(p.at).vlen)
	} else {
		room := g.rows.Cap()
		if g.rows.Len() == room {
			p.at -= g.makeRoom(floor)
		}
		g.rows.Insert(p.at)
		g.bytes += int64(g.rows.Cap()-room) * h.rowType.Size()
	}
	row := g.rows.at(p.at)
	*row, g.bytes = *r, g.bytes+int64(r.vlen)
	h.valueType.Copy(row.value(), v)
	most := limit / 4
	if g.bytes > most {
		g.drop(floor, 0)
		most -= most / 8 // with less room than that, nearly each row would move all others
	}
	h.youngBytes += g.bytes - was
	if g.bytes > most { // this key alone would evict all others
		h.youngBytes -= g.bytes
		*g = h.noRows(g.rows.at(g.rows.Len() - 1).time)
		h.needsIndex, h.hidden = true, true
	}
}

// remove removes a row. fresh reports that the row certainly did not exist.
func (h *shelf) remove(hash uint64, key []byte, time, rest int64) (fresh bool) {
	p := h.seek(hash, key, time, rest)
	h.unset(p)
	return p.known && !p.found
}

// unset removes the row at the spot that seek returned.
func (h *shelf) unset(p spot) {
	if !p.found {
		return
	}
	g := p.held
	freed := int64(g.rows.at(p.at).vlen)
	g.bytes, h.youngBytes = g.bytes-freed, h.youngBytes-freed
	g.rows.Delete(p.at, p.at+1)
}

// rowsFrom returns the rows of a key from time lo on, valid until the next call. Those up to since are missing.
func (h *shelf) rowsFrom(hash uint64, key []byte, lo int64) (rows rowList, since int64) {
	h.askedFrom = min(h.askedFrom, lo)
	g := h.find(hash, key)
	if g == nil {
		return rowList{}, h.sinceOf(hash)
	}
	at, _ := g.search(lo, math.MinInt64)
	return g.rows.from(at), g.since
}

// peekFrom is rowsFrom without moving the key to the young generation: it is hardly used again. It returns
// false if rows may be missing.
func (h *shelf) peekFrom(hash uint64, key []byte, lo int64) (rowList, bool) {
	e := h.young.find(hash, key)
	if e == nil {
		e = h.old.find(hash, key)
	}
	if e == nil || !e.OK || lo <= e.held().since {
		return rowList{}, false
	}
	g := e.held()
	at, _ := g.search(lo, math.MinInt64)
	return g.rows.from(at), true
}

// fill stores rows, which are all rows of a key from time lo on, and keeps the slice. They fit the shelf.
func (h *shelf) fill(hash uint64, key []byte, lo int64, rows rowList, limit int64) {
	h.trim(limit)
	h.times.DropNote(hash) // changes on the shelf would not reach it
	g, n := h.find(hash, key), rows.bytes()
	if g == nil {
		g = h.addNew(hash, key)
	}
	h.youngBytes += n - g.bytes
	*g = held{since: lo - 1, rows: rows, bytes: n}
}

// fitsShelf reports whether rows that were read are worth their place on a shelf of limit bytes.
func fitsShelf(rows rowList, limit int64) bool { return rows.bytes() <= limit/8 }

// newest returns a time after which the key has no row.
func (g *held) newest() int64 {
	if n := g.rows.Len(); n > 0 {
		return max(g.since, g.rows.at(n-1).time)
	}
	return g.since
}

// search returns the position of a row, or the one where it would be inserted.
func (g *held) search(time, rest int64) (int, bool) {
	n := g.rows.Len()
	if n == 0 || g.rows.at(n-1).before(time, rest) {
		return n, false // the usual case: the row is the newest
	}
	lo, hi := 0, n
	for step := 1; hi-step > lo; step *= 2 { // most rows that are looked for are among the newest
		if g.rows.at(hi-step).before(time, rest) {
			lo = hi - step + 1
			break
		}
		hi -= step
	}
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if g.rows.at(mid).before(time, rest) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, g.rows.at(lo).time == time && g.rows.at(lo).rest == rest
}

func (r *heldRow) before(time, rest int64) bool {
	return r.time < time || r.time == time && r.rest < rest
}

// makeRoom makes room for a row, and returns how many rows up to floor it has removed for that. The slice grows by half
// only: its spare room fills with expired rows, which keep their values.
func (g *held) makeRoom(floor int64) int {
	n := g.rows.Len()
	dropped := g.drop(floor, n/8)
	if dropped == 0 && n >= 4 {
		g.rows.Slice = g.rows.Clone(n + n/2)
	}
	return dropped
}

// drop removes the rows up to floor if they are more than least, and returns how many it has removed.
func (g *held) drop(floor int64, least int) int {
	if least >= g.rows.Len() || g.rows.at(least).time > floor {
		return 0
	}
	n := 0
	for ; n < g.rows.Len() && g.rows.at(n).time <= floor; n++ {
		g.bytes -= int64(g.rows.at(n).vlen)
	}
	g.since = g.rows.at(n - 1).time
	g.rows.Delete(0, n)
	return n
}
