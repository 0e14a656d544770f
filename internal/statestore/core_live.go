// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"sync/atomic"
	"unsafe"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/statestore/slab"
)

// An ordinary scan steps over every deleted key between its bounds, and copies the latest changes in that range ahead of
// use. In a store that is used as a queue, a scan may soon visit a thousand times as many keys as it returns. Once
// scans have wasted enough work, a key-value store copies all its live rows, which are those that are not deleted, into
// a tree in memory, if they fit. Scans then read only the tree. The store drops the tree when maintaining it has cost
// more than the scans have saved.
//
// Only stores with [KeyValueStore.ExpectScans] build the tree. The DSL's operators do not set that hint, because they
// start their scans after the deleted keys, so the tree would save them nothing.

// Costs, as multiples of the cost of stepping over one deleted key.
const (
	costOfGathered = 8  // reading a row into the tree
	costOfChange   = 4  // changing a row in the tree
	costOfOpening  = 32 // opening a scan of the write buffers and the backing store
)

// The threshold of wasted work at which a store tries to build the tree. It starts at the minimum, and doubles with
// each try.
const minWasteLimit, maxWasteLimit = 1 << 12, 1 << 26

// A scanWaste counts the work that scans have wasted since the last try to build the tree.
type scanWaste struct {
	keys  atomic.Int64 // keys that scans have skipped or copied needlessly; updated when a scan ends
	scans int64
	limit int64
}

// take returns the total waste and its average per scan, and resets the count. ok is false while the waste is below the
// threshold.
func (w *scanWaste) take() (all, each int64, ok bool) {
	least := int64(minWasteLimit)
	if invariant.Enabled { // so that all tests of scans use the tree
		least = 16
	}
	if all = w.keys.Load(); all < max(w.limit, least) {
		return 0, 0, false
	}
	each = all / max(w.scans, 1)
	w.keys.Add(-all)
	w.scans, w.limit = 0, min(2*max(w.limit, least), maxWasteLimit)
	return all, each, true
}

// liveRows holds all rows of a store, including uncommitted ones. A change appends a new row and never overwrites the
// old one. So a copy-on-write clone of the tree is enough to give a scan its snapshot.
type liveRows struct {
	tree   *keyTree // each key in it has the index of its row
	keys   arena
	rows   []liveRow  // including rows that have been replaced or deleted
	values slab.Slice // of rows
	bytes  int64

	rowBytes  int64 // memory per row in rows, values and tree
	gain      int64 // cost that each scan saves
	credit    int64 // savings of scans minus costs of changes
	maxCredit int64
}

type liveRow struct {
	timestamp int64
	vlen      uint32 // memory of the value outside the row
}

// add appends a row, and returns its key for the tree.
func (l *liveRows) add(key []byte, r liveRow, v slab.Ref) dirtyKey {
	chunk, off := l.keys.add(key)
	l.rows = append(l.rows, r)
	l.values.Append(v)
	l.bytes += int64(len(key)) + int64(r.vlen) + 2*l.rowBytes // including spare capacity
	return liveKey(l.keys.at(chunk, off, uint32(len(key))), len(l.rows)-1)
}

func liveKey(key []byte, pos int) dirtyKey { return dirtyKey{key, pos, commonPrefix(nil).head(key)} }

// repack frees the rows that were replaced or removed.
func (l *liveRows) repack() {
	tree, rows, values := l.tree, l.rows, l.values
	l.values = values.UpTo(0).Clone(tree.len() + fewStale)
	l.tree, l.keys, l.rows, l.bytes = newKeyTree(copiedDegree), arena{}, make([]liveRow, 0, tree.len()+fewStale), 0
	tree.walk(dirtyKey{}, Forward, func(d dirtyKey) bool {
		l.tree.load(l.add(d.key, rows[d.pos], values.At(d.pos)))
		return true
	})
}

// fewStale is the number of replaced or deleted rows that are not worth a repack.
const fewStale = 64

// liveLimit returns the memory limit of the live rows.
func (s *core) liveLimit() int64 { return s.share.Cache(s.opt.CacheBytes) / 4 }

func (s *core) liveBytes() int64 {
	if s.live == nil {
		return 0
	}
	return s.live.bytes
}

// openRange opens a scan of a key-value store.
func (s *core) openRange(sp span, o Order) *rowScan {
	if !s.expectsScans {
		return s.openScan(sp, o)
	}
	if s.live == nil {
		if all, each, ok := s.waste.take(); ok {
			s.gather(all, each)
		}
	}
	if l := s.live; l != nil {
		l.credit = min(l.credit+l.gain, l.maxCredit)
		return &rowScan{name: s.name, values: &s.values, accept: sp.accept, maxRows: sp.maxRows, live: openLiveScans(l.tree, &sp, o), liveRows: l.rows, liveValues: l.values}
	}
	s.waste.scans++
	sc := s.openScan(sp, o)
	sc.waste = &s.waste.keys
	return sc
}

// gather reads all rows into the tree, unless that would cost more than scans have wasted. Its arguments are the total
// waste and the waste per scan. It ignores an error, because the next scan reports it.
func (s *core) gather(wasted, each int64) {
	l := &liveRows{tree: newKeyTree(copiedDegree), gain: each + costOfOpening, credit: wasted, maxCredit: max(wasted, 8*each)}
	l.values, l.rowBytes = s.values.slab.Make(0), s.values.slab.Size()+int64(unsafe.Sizeof(liveRow{})+unsafe.Sizeof(dirtyKey{}))
	sc := s.openScanOf(s.buffers, span{ranges: []keyRange{{}}}, Forward)
	defer sc.close() //nolint:errcheck // the scan is still open only after an early return
	for limit := s.liveLimit() / 2; sc.next(); {
		l.tree.load(l.add(sc.key, liveRow{sc.timestamp, s.valueBytes(sc.value)}, sc.value))
		if l.bytes > limit || int64(len(l.rows)) > max(wasted/costOfGathered, fewStale) {
			return
		}
	}
	if sc.err == nil {
		s.live = l
	}
}

// updateLive applies a change of c to the live rows. It is called before markDirty, so it can tell whether this is the
// first change of c since the last Seal.
func (s *core) updateLive(c *entry) {
	l, key := s.live, s.young.key(c)
	if !c.OK {
		l.tree.remove(liveKey(key, 0))
	} else if l.tree.set(l.add(key, liveRow{c.Timestamp, s.valueBytes(c.value())}, c.lend())) && c.state&cellDirty == 0 {
		// The tree shows that the key is new, which Put does not know. If the row is deleted before the next Seal, it
		// needs no tombstone.
		c.state |= cellFresh
	}
	limit := s.liveLimit()
	full := l.bytes > limit
	if full || len(l.rows) > 4*l.tree.len()+fewStale {
		l.repack()
	}
	if l.credit -= costOfChange; l.credit < 0 || full && l.bytes > limit/4*3 {
		s.live = nil
	}
}
