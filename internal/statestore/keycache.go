// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"math"

	"github.com/millrace/millrace/internal/statestore/slab"
)

// A keyRowCache, or key cache, holds the decoded rows of each key, sorted by time. The stores of stream joins, sessions
// and sliding windows have one, because they read all rows of a key for each record. Every change of a row is applied
// to the key cache at once, before it is committed.
//
// The cache knows which rows it lacks: for each key, it has all rows after a certain time. A lookup that starts after
// that time reads neither write buffers nor backing store. If records arrive roughly in time order, that covers nearly
// all lookups. The keys are in two hash tables, the young and the old [generation]. Idle keys end up in the old one,
// and are evicted when it is dropped (keycache_evicted.go).
type keyRowCache struct {
	young, old           *generation // the value of an entry is a keyRows
	rowType, valueType   *slab.Type
	youngBytes, oldBytes int64 // memory of the rows in the young and in the old generation
	sessions             bool  // cachedRow.rest is the start of the session
	numbered             bool  // cachedRow.rest is a sequence number, which is unique in the store
	long                 longKeys
	// bypassScans counts down the scans that must not add rows to the cache, after a scan has found too many rows
	// (keycache_scan.go). There is one count for all keys, since tracking each large key would take too much memory.
	bypassScans int64
	evictions
	// discardedUpTo is the latest time of any row whose commit was aborted. The changelog may still have such a row. So
	// deleting a row up to this time always writes a tombstone, even if the row seems to be new.
	discardedUpTo int64

	// The remaining fields describe the open buffer: the rows that have changed since the last [Core.Seal]. Each such
	// row also has an entry in the store's other cache, the entry cache. Most of these entries are loose: they are not
	// in that cache's hash table, and only the cachedRow points to them (keycache_loose.go).
	indexed      int      // entries of core.dirty before this position are in the hash table
	hashedUpTo   int64    // no entry in the hash table has a later time
	free         []uint32 // loose entries whose rows were removed
	needsIndex   bool     // rows may have been evicted, so their loose entries must go into the hash table
	hidden       bool     // the open buffer may have changes of rows that the key cache lacks
	rotated      bool     // the old generation may have rows that the open buffer has changed
	reuseEntries bool     // reuse the entry of a row that was put and removed within the open buffer
}

// keyRows holds the cached rows of one key.
type keyRows struct {
	since int64   // the list has all rows after this time, and no others
	rows  rowList // sorted by the fields time and rest; the first rows may have expired
	bytes int64   // this key's part of the key cache's youngBytes or oldBytes
}

// keyCacheEntries is the type of the entries of a key cache.
var keyCacheEntries = entryType{slab.TypeOf[Cell[keyRows]](), slab.TypeOf[keyRows]()}

// keyRows returns the value of an entry of a key cache.
func (e *entry) keyRows() *keyRows { return slab.As[keyRows](e.value()) }

// A cachedRow is a row without its value, which follows it in a [rowList]. The field time is the start of a window or
// the end of a session. The field rest orders rows with the same key and time: it is the sequence number of a
// duplicate, or the start of a session.
type cachedRow struct {
	time, rest int64
	timestamp  int64
	vlen       uint32 // memory of the value outside the row
	cell       uint32 // index + 1 of the row's entry in the entry cache; the entry may since have been reused
}

// value returns the value of a row that is in a list.
func (r *cachedRow) value() slab.Ref { return slab.After(r) }

// never is before all times.
const never = math.MinInt64

func newKeyCache(rows, values *slab.Type) *keyRowCache {
	h := &keyRowCache{rowType: rows, valueType: values, discardedUpTo: never, hashedUpTo: never}
	h.forget(never)
	return h
}

// forget drops all rows. The argument is the latest time of any row in the write buffers and the backing store.
func (h *keyRowCache) forget(completeAfter int64) {
	h.young, h.old = keyCacheEntries.newGeneration(), keyCacheEntries.newGeneration()
	h.youngBytes, h.oldBytes, h.needsIndex, h.hidden = 0, 0, true, true
	h.evictions = evictions{
		completeAfter: completeAfter, unsurveyed: completeAfter, timesLimit: h.timesLimit, unneededUpTo: never, askedFrom: notAsked,
	}
}

// startBuffer resets the fields that describe the open buffer.
func (h *keyRowCache) startBuffer() {
	h.indexed, h.free, h.needsIndex, h.hidden, h.rotated = 0, h.free[:0], false, false, false
	h.hashedUpTo = never
}

// memory returns the memory of the whole key cache.
func (h *keyRowCache) memory() int64 {
	return h.youngBytes + max(h.young.bytes, h.young.spare) + h.oldMemory() + h.times.Bytes()
}

func (h *keyRowCache) oldMemory() int64 { return h.oldBytes + h.old.bytes }

// trim rotates the generations if the young one takes more than half of limit. The new young generation reuses the
// table of the dropped one, if that fits.
func (h *keyRowCache) trim(limit int64) {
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
func (h *keyRowCache) trimIdle(limit int64) {
	if h.memory()-h.times.Bytes() > limit {
		h.rotate()
	}
}

// rotate drops the old generation, and the young one becomes old.
func (h *keyRowCache) rotate() {
	h.evict(h.old)
	h.hidden, h.rotated = h.hidden || h.rotated, true
	h.old, h.young = h.young, keyCacheEntries.newGeneration()
	h.oldBytes, h.youngBytes, h.needsIndex = h.youngBytes, 0, true
}

// find returns the rows of a key, or nil if the key is not cached. It moves them to the young generation.
func (h *keyRowCache) find(hash uint64, key []byte) *keyRows {
	e := h.young.find(hash, key)
	if e != nil {
		return e.keyRows()
	}
	was := h.old.find(hash, key)
	if was == nil || !was.OK {
		return nil
	}
	g := h.addNew(hash, key)
	*g = *was.keyRows()
	h.old.unload(was)
	h.youngBytes += g.bytes
	h.oldBytes -= g.bytes
	return g
}

// addNew adds a key to the young generation. The caller sets its rows.
func (h *keyRowCache) addNew(hash uint64, key []byte) *keyRows {
	e := h.young.add(hash, key, 0)
	e.OK = true
	return e.keyRows()
}

// noRows returns an empty keyRows, for a key that has no rows after the given time.
func (h *keyRowCache) noRows(since int64) keyRows {
	return keyRows{since: since, rows: rowList{h.rowType.Make(0)}}
}

// A rowPosition is the position of a row in the key cache, or where it would be inserted. It is valid until the next
// call.
type rowPosition struct {
	held *keyRows // nil: the key is not cached
	at   int      // position in held.rows
	rowStatus
}

// A rowStatus describes a row's presence in the key cache. It is a separate struct because the compiler keeps a struct
// in registers only if it has at most four fields.
type rowStatus struct {
	found bool
	known bool // the cache has all rows of this time, so a row that is not found does not exist
	first bool // the key has no row at all after evictions.completeAfter
}

// seek returns the position of a row that is about to change.
func (h *keyRowCache) seek(hash uint64, key []byte, time, rest int64) rowPosition {
	if time <= h.unneededUpTo { // this change may exist only in the cache, so stop dropping old rows as unneeded
		h.unneededUpTo = never
	}
	g := h.find(hash, key)
	if g == nil {
		if since := h.sinceOf(hash); time > since {
			return rowPosition{rowStatus: rowStatus{known: true, first: since == h.completeAfter}}
		}
	}
	if g != nil && time > g.since {
		if at, found := g.search(time, rest); found || g.rows.Len()-at <= maxMoved || !h.shorten(hash, g, at) {
			return rowPosition{g, at, rowStatus{found: found, known: true}}
		}
	}
	h.hidden = true
	h.times.DropNote(hash)
	return rowPosition{}
}

// put adds or replaces a row, and reports whether the row certainly did not exist. Rows up to the time floor have
// expired. The limit is the memory for all rows.
func (h *keyRowCache) put(hash uint64, key []byte, r *cachedRow, v slab.Ref, floor, limit int64) (fresh bool) {
	h.trim(limit)
	p := h.seek(hash, key, r.time, r.rest)
	if !p.known {
		return false
	}
	h.set(p, hash, key, r, v, floor, limit)
	return !p.found
}

// set writes a row at the position that seek returned. The row must be later than floor. Expired rows of the key are
// dropped only when their space is needed, since checking for them costs another CPU cache miss. The same holds for
// rows that the operator no longer reads.
func (h *keyRowCache) set(p rowPosition, hash uint64, key []byte, r *cachedRow, v slab.Ref, floor, limit int64) {
	g := p.held
	if floor = max(floor, h.unneededUpTo); g == nil {
		g = h.addNew(hash, key)
		*g = h.noRows(h.sinceOf(hash))
	}
	was := g.bytes
	if p.found {
		g.bytes -= int64(g.rows.at(p.at).vlen)
	} else {
		capacity := g.rows.Cap()
		if g.rows.Len() == capacity {
			p.at -= g.makeRoom(floor)
		}
		g.rows.Insert(p.at)
		g.bytes += int64(g.rows.Cap()-capacity) * h.rowType.Size()
	}
	row := g.rows.at(p.at)
	*row, g.bytes = *r, g.bytes+int64(r.vlen)
	h.valueType.Copy(row.value(), v)
	most := limit / 4
	if g.bytes > most {
		g.drop(floor, 0)
		most -= most / 8 // require an eighth to be free, or nearly every insertion would move all other rows
	}
	h.youngBytes += g.bytes - was
	if g.bytes > most { // this key alone would evict all others
		h.youngBytes -= g.bytes
		*g = h.noRows(g.rows.at(g.rows.Len() - 1).time)
		h.needsIndex, h.hidden = true, true
	}
}

// remove removes a row, and reports whether the row certainly did not exist.
func (h *keyRowCache) remove(hash uint64, key []byte, time, rest int64) (fresh bool) {
	p := h.seek(hash, key, time, rest)
	h.unset(p)
	return p.known && !p.found
}

// unset removes the row at the position that seek returned.
func (h *keyRowCache) unset(p rowPosition) {
	if !p.found {
		return
	}
	g := p.held
	freed := int64(g.rows.at(p.at).vlen)
	g.bytes, h.youngBytes = g.bytes-freed, h.youngBytes-freed
	g.rows.Delete(p.at, p.at+1)
}

// rowsFrom returns the cached rows of a key from time lo on, valid until the next call. The second result is the time
// after which the cache is complete. Rows up to that time may be missing.
func (h *keyRowCache) rowsFrom(hash uint64, key []byte, lo int64) (rows rowList, since int64) {
	h.askedFrom = min(h.askedFrom, lo)
	g := h.find(hash, key)
	if g == nil {
		return rowList{}, h.sinceOf(hash)
	}
	at, _ := g.search(lo, math.MinInt64)
	return g.rows.from(at), g.since
}

// peekFrom is rowsFrom for a key that is unlikely to be used again: it does not move the key to the young generation.
// It returns false if rows may be missing.
func (h *keyRowCache) peekFrom(hash uint64, key []byte, lo int64) (rowList, bool) {
	e := h.young.find(hash, key)
	if e == nil {
		e = h.old.find(hash, key)
	}
	if e == nil || !e.OK || lo <= e.keyRows().since {
		return rowList{}, false
	}
	g := e.keyRows()
	at, _ := g.search(lo, math.MinInt64)
	return g.rows.from(at), true
}

// fill caches the given list, which must have all rows of a key from time lo on. It takes ownership of the list. The
// caller has checked fitsKeyCache.
func (h *keyRowCache) fill(hash uint64, key []byte, lo int64, rows rowList, limit int64) {
	h.trim(limit)
	h.times.DropNote(hash) // the note that identifies the key's only evicted row would become outdated
	g, n := h.find(hash, key), rows.bytes()
	if g == nil {
		g = h.addNew(hash, key)
	}
	h.youngBytes += n - g.bytes
	*g = keyRows{since: lo - 1, rows: rows, bytes: n}
}

// fitsKeyCache reports whether rows are small enough for a key cache of limit bytes.
func fitsKeyCache(rows rowList, limit int64) bool { return rows.bytes() <= limit/8 }

// newest returns a time after which the key has no row.
func (g *keyRows) newest() int64 {
	if n := g.rows.Len(); n > 0 {
		return max(g.since, g.rows.at(n-1).time)
	}
	return g.since
}

// search returns the position of a row, or the one where it would be inserted.
func (g *keyRows) search(time, rest int64) (int, bool) {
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

func (r *cachedRow) before(time, rest int64) bool {
	return r.time < time || r.time == time && r.rest < rest
}

// makeRoom makes room for one more row, by removing expired rows or growing the list. It returns how many rows it has
// removed. The list grows by only half, because its spare capacity fills with expired rows, which keep their values
// alive.
func (g *keyRows) makeRoom(floor int64) int {
	n := g.rows.Len()
	dropped := g.drop(floor, n/8)
	if dropped == 0 && n >= 4 {
		g.rows.Slice = g.rows.Clone(n + n/2)
	}
	return dropped
}

// drop removes the rows up to floor if there are more than threshold of them, and returns how many it has removed.
func (g *keyRows) drop(floor int64, threshold int) int {
	if threshold >= g.rows.Len() || g.rows.at(threshold).time > floor {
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
