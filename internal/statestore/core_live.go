// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"sync/atomic"
	"unsafe"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/statestore/slab"
)

// A scan passes every removed key between its bounds, and begins with a copy of the open layer's changes there. In a buffer
// or a queue, that soon is a thousand times the rows that it returns. Once scans have wasted enough in these ways, a
// key-value store gathers all its rows in a tree, if they fit, and scans read only this. It gives the tree up when keeping it
// current has cost more than scans have gained. Only the stores of a program's own steps do so. Those of the DSL know where
// their rows are, and would lose by it.

// Costs, in removed keys that a scan passes in the same time.
const (
	costOfGathered = 8  // a row that is read into the tree
	costOfChange   = 4  // a change of the tree
	costOfOpening  = 32 // a scan of layers and base without any row
)

// The waste after which a store tries to gather its rows. It doubles with each try.
const leastPatience, mostPatience = 1 << 12, 1 << 26

// A scanWaste is what the scans of the layers have wasted since the last try.
type scanWaste struct {
	counts   bool         // false: the store never gathers its rows
	keys     atomic.Int64 // added when a scan ends
	scans    int64
	patience int64
}

// take returns the waste and its average for a scan, and starts anew. It returns false while that is too little for a try.
func (w *scanWaste) take() (all, each int64, ok bool) {
	least := int64(leastPatience)
	if invariant.Enabled { // so that all tests of scans meet the tree
		least = 16
	}
	if all = w.keys.Load(); all < max(w.patience, least) {
		return 0, 0, false
	}
	each = all / max(w.scans, 1)
	w.keys.Add(-all)
	w.scans, w.patience = 0, min(2*max(w.patience, least), mostPatience)
	return all, each, true
}

// liveRows are all rows of a store, open layer included. Keys and rows are only appended, so a scan needs no more than
// a copy of the tree, whose nodes are copied when they change.
type liveRows struct {
	tree   *keyTree // pos is the index in rows
	keys   arena
	rows   []liveRow  // also those that were replaced or removed since
	values slab.Slice // of rows
	bytes  int64

	rowBytes   int64 // of a row in rows, values and tree
	gain       int64 // of a scan
	credit     int64 // what scans have gained, less what changes have cost
	mostCredit int64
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
	l.bytes += int64(len(key)) + int64(r.vlen) + 2*l.rowBytes // with spare room
	return liveKey(l.keys.at(chunk, off, uint32(len(key))), len(l.rows)-1)
}

func liveKey(key []byte, pos int) dirtyKey { return dirtyKey{key, pos, stem(nil).head(key)} }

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

// fewStale rows that were replaced or removed are not worth a repack.
const fewStale = 64

// liveLimit returns the most memory of the live rows.
func (s *core) liveLimit() int64 { return s.share.Cache(s.opt.CacheBytes) / 4 }

func (s *core) liveBytes() int64 {
	if s.live == nil {
		return 0
	}
	return s.live.bytes
}

// openRange opens a scan of a key-value store.
func (s *core) openRange(sp span, o Order) *rowScan {
	if !s.waste.counts {
		return s.openScan(sp, o)
	}
	if s.live == nil {
		if all, each, ok := s.waste.take(); ok {
			s.gather(all, each)
		}
	}
	if l := s.live; l != nil {
		l.credit = min(l.credit+l.gain, l.mostCredit)
		return &rowScan{name: s.name, values: &s.values, accept: sp.accept, most: sp.most, live: openLiveScans(l.tree, &sp, o), liveRows: l.rows, liveValues: l.values}
	}
	s.waste.scans++
	sc := s.openScan(sp, o)
	sc.waste = &s.waste.keys
	return sc
}

// gather reads all rows into the tree, unless that would cost more than scans have wasted. It leaves an error to the scan
// that meets it.
func (s *core) gather(wasted, each int64) {
	l := &liveRows{tree: newKeyTree(copiedDegree), gain: each + costOfOpening, credit: wasted, mostCredit: max(wasted, 8*each)}
	l.values, l.rowBytes = s.values.slab.Make(0), s.values.slab.Size()+int64(unsafe.Sizeof(liveRow{})+unsafe.Sizeof(dirtyKey{}))
	sc := s.openScanOf(s.layers, span{ranges: []keyRange{{}}}, Forward)
	defer sc.close() //nolint:errcheck // only after a return before the end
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

// updateLive makes a change of c in the live rows as well. It is called before markDirty.
func (s *core) updateLive(c *entry) {
	l, key := s.live, s.young.key(c)
	if !c.OK {
		l.tree.remove(liveKey(key, 0))
	} else if l.tree.set(l.add(key, liveRow{c.Timestamp, s.valueBytes(c.value())}, c.lend())) && c.state&cellDirty == 0 {
		c.state |= cellFresh // Put has not looked. If the row leaves before the next Seal, it needs no tombstone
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
