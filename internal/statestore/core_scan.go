// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/encoding/keyorder"
	"github.com/millrace/millrace/internal/statestore/keyenc"
	"github.com/millrace/millrace/internal/statestore/slab"
)

// A span describes which rows a scan reads.
type span struct {
	ranges    []keyRange            // in key order
	keys      keyorder.Order        // key-value stores only: the order of the keys within a range
	sorter    *keyorder.Sorter      // in a key-value store: sorts windowed keys; nil: they are stored in order
	only      []byte                // for a RawView: if not nil, the only key that can match; replaces ranges
	accept    func(key []byte) bool // selects rows within the ranges; nil: all
	maxRows   int                   // maximum number of rows; 0: no limit
	few       bool                  // readRows fails if there are too many rows to copy: see maxCopiedRows
	unchanged bool                  // none of the rows has changed since the last commit began
	unwritten bool                  // the backing store has none of the rows
}

// keyRange is [lower, upper); nil leaves an end open.
type keyRange struct{ lower, upper []byte }

func (r keyRange) has(key []byte) bool {
	return bytes.Compare(key, r.lower) >= 0 && (r.upper == nil || bytes.Compare(key, r.upper) < 0)
}

func (sp *span) add(lower, upper []byte) {
	sp.ranges = append(sp.ranges, keyRange{lower, upper})
}

// segments adds the key ranges for the times from lo to hi. It is for stores whose rows are ordered by time segment,
// then by key, then by time. If only one key is scanned, each range is also narrowed to these times.
func (sp *span) segments(k *clock, lo, hi int64, keys escapedKeys) {
	list, few := k.segments(lo, hi)
	if !few || keys.all() {
		first, last := keyenc.SegmentOf(lo, k.segment), keyenc.SegmentOf(hi, k.segment)
		sp.add(keyenc.AppendTime(nil, first), successor(keyenc.AppendTime(nil, last)))
		return
	}
	for _, n := range list {
		sp.addSegment(n, lo, hi, keys)
	}
}

// addSegment adds the key ranges within segment number n.
func (sp *span) addSegment(n, lo, hi int64, keys escapedKeys) {
	for _, p := range keys.parts[:keys.n] {
		lower, upper := p.First, p.Last
		from := append(keyenc.AppendTime(make([]byte, 0, len(lower)+16), n), lower...)
		to := append(keyenc.AppendTime(make([]byte, 0, len(upper)+16), n), upper...)
		if oneKey(lower, upper) {
			from, to = keyenc.AppendTime(from, lo), keyenc.AppendTime(to, hi)
		}
		sp.add(from, successor(to))
	}
}

func oneKey(first, last []byte) bool { return first != nil && last != nil && bytes.Equal(first, last) }

// successor returns the first key after all keys that begin with prefix, or nil if there is none. It
// overwrites prefix.
func successor(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i]++; prefix[i] != 0 {
			return prefix[:i+1]
		}
	}
	return nil
}

// A part is one range of a scan.
type part struct {
	merge
	open *snapshot // the changes since the last commit began; nil if there are none
}

// A rowScan reads encoded keys and decoded values.
type rowScan struct {
	name   string
	values *Codec
	parts  []part  // one per range, in the order of the scan
	cached rowList // the remaining rows of a scan from the key cache (keycache_scan.go); replaces parts
	accept func(key []byte) bool
	waste  *atomic.Int64 // accumulates the keys that the scan has skipped or copied needlessly; may be nil
	err    error

	live       *liveScan // a scan of the in-memory tree of rows (core_live.go); replaces parts
	liveRows   []liveRow
	liveValues slab.Slice

	returned, maxRows int // rows returned so far, and the span's limit
	sorted            sortedRows

	key       []byte   // valid until the next row
	value     slab.Ref // valid until the next row
	timestamp int64
	decoded   slab.Slice // scratch for one decoded value; allocated on first use
}

// sortedRows are the rows that a scan of windowed keys has read ahead.
type sortedRows struct {
	*keyorder.Sorter            // nil: the scan needs none
	timestamps       []int64    // indexed by the Sorter's slots
	values           slab.Slice // indexed likewise
	left             int        // rows that the scan may still return
}

// openScan opens a scan of the store as it is now, including uncommitted changes.
func (s *core) openScan(sp span, o Order) *rowScan {
	if s.keyCache == nil { // scans trigger merges, but a store with a key cache keeps many buffers on purpose
		s.scans += len(sp.ranges)
	}
	return s.openScanOf(s.buffers, sp, o)
}

// openScanOf is openScan for a span whose rows can only be in the given buffers or in the backing store.
func (s *core) openScanOf(buffers []*WriteBuffer, sp span, o Order) *rowScan {
	sc := &rowScan{name: s.name, values: &s.values, accept: sp.accept, maxRows: sp.maxRows}
	if s.fold != nil {
		sc.fail(ErrRestoring)
		return sc
	}
	sc.parts = make([]part, len(sp.ranges))
	for i, r := range ordered(sp.ranges, o) {
		p, base := &sc.parts[i], s.base
		p.order = sp.direction(r, o)
		if p.open = s.snapshot(r, &sp, p.order); p.open != nil {
			p.addBuffer(&p.open.records, 0, len(p.open.recs), len(buffers)+1)
			p.cursors[0].pages = p.open
		}
		if sp.unwritten || s.beyondBase(r.lower) {
			base = nil
		}
		if err := p.stack(buffers, base, r); err != nil {
			sc.fail(err)
			return sc
		}
	}
	return sc
}

// openView opens a scan of the committed data. It is safe for concurrent use. The given function computes the span. If
// the store's rows expire, it receives the time metadata of the commit.
func (s *core) openView(o Order, where func(marks) (span, error)) *rowScan {
	sc := &rowScan{name: s.name, values: &s.values}
	sc.fail(s.openCommitted(func(seen committedBuffers) error { return s.openBuffers(sc, seen, o, where) }, sc.close))
	return sc
}

// openTimed is openScan for a store whose rows expire. The given function computes the span from the store's [clock],
// which knows which rows have expired.
func (s *core) openTimed(o Order, where func(*clock) (span, error)) *rowScan {
	if err := s.ensureClock(); err != nil {
		return &rowScan{err: err}
	}
	sp, err := where(s.clock)
	if err != nil {
		return &rowScan{err: s.failed(err)}
	}
	return s.openScan(sp, o)
}

// openTimedView is openView for a store whose rows expire. The given function computes the span, as in openTimed.
func (s *core) openTimedView(o Order, where func(*clock) (span, error)) *rowScan {
	return s.openView(o, func(m marks) (span, error) { return where(s.clock.at(m)) })
}

func (s *core) openBuffers(sc *rowScan, seen committedBuffers, o Order, where func(marks) (span, error)) error {
	m := noMarks
	var err error
	if s.clock != nil {
		if m, err = s.committedMarks(seen); err != nil {
			return err
		}
	}
	sp, err := where(m)
	if err != nil {
		return err
	}
	sc.sortBy(sp.sorter, math.MaxInt)
	sc.accept, sc.parts = sp.accept, make([]part, len(sp.ranges))
	for i, r := range ordered(sp.ranges, o) {
		sc.parts[i].order = sp.direction(r, o)
		if err := sc.parts[i].stack(seen.buffers, s.base, r); err != nil {
			return err
		}
	}
	return nil
}

func ordered(ranges []keyRange, o Order) []keyRange {
	if o == Backward {
		slices.Reverse(ranges)
	}
	return ranges
}

// next moves to the next row. At the end, or after an error, it frees all resources.
func (sc *rowScan) next() bool {
	if sc.maxRows > 0 && sc.returned == sc.maxRows && sc.err == nil {
		sc.err = sc.close()
	}
	if sc.live != nil {
		return sc.nextLive()
	}
	for sc.err == nil && len(sc.parts) > 0 {
		m := &sc.parts[0]
		c := m.next()
		if c == nil {
			err := m.err
			if closing := sc.closePart(m); err == nil {
				err = closing
			}
			sc.parts = sc.parts[1:]
			sc.fail(err)
			continue
		}
		if sc.accept == nil || sc.accept(c.key) {
			sc.returned++
			return sc.read(c)
		}
	}
	return false
}

// sortBy makes nextByKey return at most the given number of rows, in the order of the sorter, which may be nil.
func (sc *rowScan) sortBy(sorter *keyorder.Sorter, rows int) {
	sc.sorted = sortedRows{Sorter: sorter, values: sc.values.slab.Make(0), left: rows}
}

// nextByKey moves to the next row of a key-value store. If its keys are windowed, they may be stored out of order, so
// it sorts them.
func (sc *rowScan) nextByKey() bool {
	s := &sc.sorted
	if s.Sorter == nil {
		return sc.next()
	}
	if s.left == 0 {
		sc.err = sc.close()
		return false
	}
	for s.NeedsRow() {
		if !sc.next() {
			if sc.err != nil {
				return false
			}
			s.End()
			break
		}
		slot := s.Add(sc.key)
		if slot == len(s.timestamps) {
			s.timestamps = append(s.timestamps, 0)
			s.values.Insert(slot)
		}
		s.timestamps[slot] = sc.timestamp
		sc.values.slab.Copy(s.values.At(slot), sc.value)
	}
	key, slot, err := s.Take()
	if key == nil {
		sc.fail(err)
		return false
	}
	s.left--
	sc.key, sc.value, sc.timestamp = key, s.values.At(slot), s.timestamps[slot]
	return true
}

// rescan returns a function for [keyorder.Sorter.Rescan], which opens its scans with the given function.
func rescan(open func(span) *rowScan) func([]byte, func([]byte) error) error {
	return func(prefix []byte, each func([]byte) error) error {
		rows := open(prefixSpan(prefix))
		for rows.next() {
			if err := each(rows.key); err != nil {
				return errors.Join(err, rows.close())
			}
		}
		return rows.err
	}
}

func (sc *rowScan) read(c *cursor) bool {
	sc.key = c.key
	if open := sc.parts[0].open; open != nil && c.age == 0 {
		sc.value, sc.timestamp = open.values.At(c.at), open.stamp(c.at)
		return true
	}
	if sc.decoded.Len() == 0 {
		sc.decoded = sc.values.slab.Make(1)
	}
	var err error
	sc.value = sc.decoded.At(0)
	if sc.timestamp, err = sc.values.decodeBody(sc.value, c.body()); err != nil {
		sc.fail(fmt.Errorf("key %x: %w", sc.key, err))
		return false
	}
	return true
}

// fail ends the scan with err. It ignores nil.
func (sc *rowScan) fail(err error) {
	if err == nil || sc.err != nil {
		return
	}
	sc.err = fmt.Errorf("scan store %s: %w", sc.name, err)
	_ = sc.close() // the first failure is reported
}

func (sc *rowScan) close() error {
	var err error
	for i := range sc.parts {
		err = errors.Join(err, sc.closePart(&sc.parts[i]))
	}
	sc.sorted = sortedRows{}
	sc.parts, sc.cached, sc.live, sc.liveRows, sc.liveValues = nil, rowList{}, nil, nil, slab.Slice{}
	if err != nil {
		return fmt.Errorf("scan store %s: %w", sc.name, err)
	}
	return nil
}

func (sc *rowScan) closePart(p *part) error {
	wasted := p.removed
	if p.open != nil {
		wasted += max(p.open.copied-sc.returned, 0)
		if p.open.uncopied { // the scan has ended early, so its opening is most of its cost
			wasted += costOfOpening
		}
		p.open.close()
	}
	if sc.waste != nil && wasted > 0 {
		sc.waste.Add(int64(wasted))
	}
	return p.close()
}
