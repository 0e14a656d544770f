// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"math"

	"github.com/millrace/millrace/internal/debug/invariant"
)

// A row that has changed since the last [Core.Seal] has an entry in the store's entry cache. In a store with a key
// cache (keycache.go), the cached row points to that entry, so the entry need not be in the entry cache's hash table.
// Such an entry is called loose. The hash table would rarely help: most rows that are put are new, and most rows that
// are removed are recent, and so in the key cache.

// setRow sets the row whose key is in s.keyBuf to the value in s.passed, without reading its old value. If ok is false,
// it removes the row. The first three arguments are the parts of that key: see [rowLayout].
func (s *core) setRow(key []byte, time, rest int64, ok bool, timestamp int64) error {
	if s.fold != nil {
		return s.failed(ErrRestoring)
	}
	s.spillJournal()
	h := s.keyCache
	hash, p := s.positionOf(key, time, rest)
	if h.needsIndex {
		s.indexLoose()
	}
	fresh := h.isFresh(p, time)
	c := s.rowEntry(p, time, fresh && ok)
	c.Timestamp, c.OK = timestamp, ok
	c.state &^= cellLent
	if c.state&cellDirty == 0 {
		if fresh {
			c.state |= cellFresh
		}
		s.markDirty(c)
	}
	if ok {
		s.values.slab.Copy(c.value(), s.passed)
		w := s.valueBytes(s.passed)
		if p.known {
			h.set(p, hash, key, &cachedRow{time, rest, timestamp, w, c.index + 1}, s.passed, s.clock.floor, s.keyCacheLimit)
		}
		if s.values.length != nil {
			s.setValueBytes(c, w)
		}
	} else {
		s.values.slab.Clear(c.value())
		c.Timestamp, c.removed = 0, timestamp
		h.unset(p)
		s.releaseEntry(c, time)
	}
	if invariant.Enabled {
		s.recordEncoding(c)
	}
	return nil
}

// positionOf is called before a row changes. It keeps the key cache within its limit, and returns the hash of the row's
// key and the row's position in the cache.
func (s *core) positionOf(key []byte, time, rest int64) (hash uint64, p rowPosition) {
	h := s.keyCache
	h.trim(s.keyCacheLimit)
	hash = s.hash(key)
	s.prefetching.lookedUp(hash)
	return hash, h.seek(hash, key, time, rest)
}

// isFresh reports whether the row at p, which has the given time, certainly does not exist, not even in the changelog.
func (h *keyRowCache) isFresh(p rowPosition, time int64) bool {
	return p.known && !p.found && time > h.discardedUpTo
}

// rowEntry returns the entry of the row in s.keyBuf, and adds one if there is none. p is the row's position in the key
// cache. The argument fresh is true if the row is being put, and did not exist at the last Seal.
func (s *core) rowEntry(p rowPosition, time int64, fresh bool) *entry {
	if p.found {
		if e := s.entryOf(p.held.rows.at(p.at).cell); e != nil {
			return e
		}
	}
	if !p.known {
		s.indexLoose()
	}
	// A new loose entry is safe if the row has no entry yet. The key cache points to none. The checks of the time and
	// of the old generation show that no hash table has one either. If entries are reused, the row must also be new,
	// since reusing the entry of an existing row would lose its tombstone.
	h := s.keyCache
	if (fresh || p.found && !h.reuseEntries) && time > h.hashedUpTo && s.old.n == 0 {
		return s.looseEntry()
	}
	h.hashedUpTo = max(h.hashedUpTo, time)
	hash := s.hash(s.keyBuf)
	if e := s.cached(hash); e != nil {
		return e
	}
	if fresh {
		return s.looseEntry()
	}
	e := s.ensureEntry(hash, stampLen)
	e.state = cellLoaded
	return e
}

// entryOf returns the entry that a cached row points to, or nil if that is not the entry of keyBuf.
func (s *core) entryOf(cell uint32) *entry {
	if cell == 0 || int(cell) > s.young.n {
		return nil
	}
	e := s.young.at(cell - 1)
	if e.state&(cellDirty|cellFree) != cellDirty || !bytes.Equal(s.young.key(e), s.keyBuf) {
		return nil
	}
	return e
}

// looseEntry returns a loose entry for s.keyBuf. If possible, it reuses one that releaseEntry has freed.
func (s *core) looseEntry() *entry {
	if invariant.Enabled {
		invariant.Check(!s.young.has(s.hash(s.keyBuf), s.keyBuf), "store %s: a second entry for a row", s.name)
	}
	h := s.keyCache
	if n := len(h.free); n > 0 && s.order.tree == nil {
		if e := s.young.at(h.free[n-1]); int(e.klen) == len(s.keyBuf) {
			h.free = h.free[:n-1]
			copy(s.young.key(e), s.keyBuf)
			e.state &^= cellFree
			return e
		}
	}
	e := s.young.addLoose(s.keyBuf, 0)
	e.state |= cellLoaded
	return e
}

// releaseEntry is called after an entry's row was removed from the key cache. A loose entry would now be unreachable,
// so releaseEntry either frees it for reuse, or adds it to the hash table.
func (s *core) releaseEntry(e *entry, time int64) {
	switch h := s.keyCache; {
	case e.state&cellLoose == 0:
	case h.reuseEntries:
		e.state |= cellFree
		h.free = append(h.free, e.index)
	default:
		h.hashedUpTo = max(h.hashedUpTo, time)
		s.young.link(s.hash(s.young.key(e)), e)
	}
}

// indexLoose puts all loose entries into the hash table, for lookups without the key cache.
func (s *core) indexLoose() {
	h := s.keyCache
	if h == nil {
		return
	}
	for _, index := range s.dirty[min(h.indexed, len(s.dirty)):] {
		if e := s.young.at(index); e.state&(cellLoose|cellFree) == cellLoose {
			s.young.link(s.hash(s.young.key(e)), e)
		}
	}
	h.indexed, h.free, h.needsIndex, h.hashedUpTo = len(s.dirty), h.free[:0], false, math.MaxInt64
}

// compactDirty removes released entries from the list of changes, and puts all others into the hash
// table.
func (s *core) compactDirty() {
	if s.keyCache == nil {
		return
	}
	s.indexLoose()
	kept := s.dirty[:0]
	for _, index := range s.dirty {
		if e := s.young.at(index); e.state&cellFree != 0 {
			s.dirtyBytes -= s.entries.bytes(e)
		} else {
			kept = append(kept, index)
		}
	}
	s.dirty, s.keyCache.indexed = kept, len(kept)
}
