// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"errors"
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/statestore/keyenc"
	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/window"
)

// KindWindow is the [Core.Kind] of a [WindowStore].
const KindWindow = "window"

// WindowOptions configure a window store.
type WindowOptions struct {
	// Size is the length of a window in ms. The store only records it.
	Size int64
	// Retention is how long rows are kept, in ms: a row expires once the observed time is Retention or more after its
	// start. 0: rows are kept forever.
	Retention int64
	// Needed is the minimum time for which rows are kept, in ms. It raises a shorter Retention, except 0. The layout of
	// keys does not depend on it. A Listed store may drop older rows from its cache.
	Needed int64
	// UntilReleased keeps each row, whatever its time, until Release has returned it.
	UntilReleased bool
	// Duplicates lets several rows have the same key and start, in the order of their Put. Join buffers
	// use it.
	Duplicates bool
	// ByTime orders rows by start, then key. All rows of a span of time then lie together, but Fetch
	// for one key reads all rows of its span. Without it rows are in order of segment, key, start.
	ByTime bool
	// Calendar is the rule of calendar windows, whose lengths differ from Size. It is zero for others.
	Calendar window.TimeSpec
	// Listed enables the key cache, for an operator that calls Fetch or AppendRows for each record. Duplicates implies
	// it. Otherwise a store enables the cache at a commit, once such calls are frequent. It does not affect stored
	// data.
	Listed bool
	// Advance is the time between the starts of hopping windows, in ms. It is a hint that each record looks up its rows in
	// all of them, the earliest first. Without Merge, it changes nothing that is stored.
	Advance int64
	// Merge makes the rows slices of hopping windows (window_slices.go), or of sliding ones if Advance is 0. It sets *now
	// to the merge of *a and *b, and returns true. now may be a. It must ignore order, and modify nothing that the values
	// point to. Such a store needs UntilReleased, and only Release, EachWindow and Raw read its windows.
	Merge func(now, a, b any) bool
}

// End returns the end of the window that begins at start.
func (w WindowOptions) End(start int64) int64 {
	if !windowspec.Time(w.Calendar).IsCalendar() {
		return start + w.Size
	}
	_, end := w.Calendar.Bounds(start)
	return end
}

// A WindowCore is the [Core] of a [WindowStore].
type WindowCore struct {
	timedCore
	options WindowOptions
	rows    keyenc.Window

	recent slice // the row in the last call of Cell
	usage  usage

	slicing     *slicing // nil: each window has a row
	stacks      stackCache
	sliced      slicedKeys
	mergeFailed func(error) error // see [WindowStore.OnMergeFailure]
}

var _ interface {
	Timed
	Readable
} = (*WindowCore)(nil)

func newWindowCore(name string, keys, values Codec, rows *slab.Type, w WindowOptions, base BackingStore, opt Options) *WindowCore {
	length := keyenc.SegmentLength(w.Retention)
	s := &WindowCore{options: w, rows: keyenc.Window{Segment: length, ByTime: w.ByTime}}
	s.init(name, keys, values, rows, base, opt, newClock(s.rows, keptFor(w.Retention, w.Needed), length))
	if w.UntilReleased {
		s.hold()
	}
	if w.Merge != nil {
		s.slicing = &slicing{size: w.Size, advance: max(w.Advance, 1), sliding: w.Advance == 0, merge: w.Merge, values: &s.values}
		s.mergeFailed = s.failed
	}
	if w.Duplicates || w.Listed {
		s.useKeyCache(w.Needed)
		s.keyCache.numbered = w.Duplicates
	}
	return s
}

func (s *WindowCore) windows() *WindowCore { return s }

// Kind implements [Core].
func (s *WindowCore) Kind() string { return KindWindow }

// Serdes implements [Core]: the names of the serdes of key and value, the size of windows, and the options that change
// the bytes in a backing store.
func (s *WindowCore) Serdes() string {
	text := fmt.Sprintf("%s,%s,size=%d,segment=%d", s.keys.name, s.values.name, s.options.Size, s.rows.Segment)
	if s.options.Duplicates {
		text += ",duplicates"
	}
	if s.options.ByTime {
		text += ",bytime"
	}
	if windowspec.Time(s.options.Calendar).IsCalendar() {
		text += "," + windowspec.Time(s.options.Calendar).CalendarName()
	}
	if s.slicing != nil {
		text = storeformat.InSlices(text, s.options.Advance)
	}
	return text
}

// Options returns the options that the store was opened with.
func (s *WindowCore) Options() WindowOptions { return s.options }

var errDuplicates = errors.New("state: the operation is not supported by a store that keeps duplicates")

// The methods below that take a key and an error take the results of [typedKeys.encode], and return that error.

// seek sets keyBuf to a row of a key.
func (s *WindowCore) seek(key []byte, err error, r slice) error {
	if s.options.Duplicates {
		return s.failed(errDuplicates)
	}
	if err := s.ready(err); err != nil {
		return err
	}
	s.keyBuf = s.rows.Append(s.keyBuf[:0], key, r.last, r.seq)
	return nil
}

func (s *WindowCore) cellOf(key []byte, err error, start int64) (*entry, error) {
	if s.slicing != nil {
		return nil, s.failed(errSliced)
	}
	s.recent = slice{last: start}
	return s.sliceCell(key, err, s.recent)
}

func (s *WindowCore) sliceCell(key []byte, err error, r slice) (*entry, error) {
	if err := s.seek(key, err, r); err != nil {
		return nil, err
	}
	return s.rowCell(r.last)
}

func (s *WindowCore) existing(key []byte, err error, start int64) (*entry, error) {
	if err := s.seek(key, err, slice{last: start}); err != nil || start <= s.clock.floor {
		return nil, err
	}
	s.indexLoose()
	return s.cellIfAny()
}

// put stores s.passed.
func (s *WindowCore) put(key []byte, err error, start, timestamp int64) (bool, error) {
	null := s.values.isNull(s.passed)
	if null && s.options.Duplicates {
		err := s.ensureClock()
		return err == nil, err
	}
	if err := s.ready(err); err != nil {
		return false, err
	}
	if !s.options.Duplicates {
		s.keyBuf = s.rows.Append(s.keyBuf[:0], key, start, 0)
		return s.putRow(key, start, 0, !null, timestamp)
	}
	if !s.clock.admit(start) {
		return false, nil
	}
	if s.beforeChange(nil); !s.appendRow(s.rows, key, start, s.passed, timestamp) {
		seq := s.clock.now.seq
		s.keyBuf = s.rows.Append(s.keyBuf[:0], key, start, seq)
		if err := s.setRow(key, start, int64(seq), true, timestamp); err != nil {
			return false, err
		}
	}
	s.clock.now.seq++
	return true, nil
}

func (s *WindowCore) delete(key []byte, err error, start, timestamp int64) (bool, error) {
	if err := s.ready(err); err != nil {
		return false, err
	}
	remove := func(seq int64) (bool, error) {
		s.keyBuf = s.rows.Append(s.keyBuf[:0], key, start, uint32(seq))
		return s.putRow(key, start, seq, false, timestamp)
	}
	if !s.options.Duplicates {
		return remove(0)
	}
	var seqs []int64
	rows, at := s.fetchKey(oneKeyOnly(key), start, start, Forward), timedScan{store: &s.timedCore}
	for _, _, ok := at.next(rows); ok; _, _, ok = at.next(rows) {
		seqs = append(seqs, at.rest)
	}
	if rows.err != nil {
		return false, rows.err
	}
	live := start > s.clock.floor
	for _, seq := range seqs {
		if _, err := remove(seq); err != nil {
			return false, err
		}
	}
	return live, nil
}

// fetchKey is scan for the bounds of one key, whose rows may come from the key cache.
func (s *WindowCore) fetchKey(key bounds, from, to int64, o Order) *rowScan {
	if s.usage.fetches++; key.err == nil {
		if held := s.copyCached(key.first, from, to, math.MaxInt64, o, func(lo, hi int64) (span, error) { return s.span(s.clock, key, lo, hi) }); held != nil {
			return held
		}
	}
	return s.scan(key, from, to, o)
}

func (s *WindowCore) scan(keys bounds, from, to int64, o Order) *rowScan {
	return s.openTimed(o, func(k *clock) (span, error) { return s.span(k, keys, from, to) })
}

func (s *WindowCore) scanCommitted(keys bounds, from, to int64, o Order) *rowScan {
	return s.openTimedView(o, func(k *clock) (span, error) { return s.span(k, keys, from, to) })
}

// firstRows returns the rows of a key that start in [from, end], valid until the next call. end is at most to.
func (s *WindowCore) firstRows(key []byte, err error, from, to int64) (rows rowList, end int64, _ error) {
	s.usage.fetches++
	if err := s.ready(err); err != nil {
		return rowList{}, to, err
	}
	lo, hi, ok := s.clock.live(from, to)
	if !ok {
		return rowList{}, to, nil
	}
	rows, end, err = s.cachedRows(key, lo, hi, func(hi int64) (span, error) { return s.span(s.clock, oneKeyOnly(key), lo, hi) })
	if err != nil {
		return rowList{}, to, err
	}
	rows = rows.until(hi)
	for i := 0; s.prefetchValue != nil && i < rows.Len(); i++ {
		s.prefetchValue(rows.at(i).value())
	}
	if s.keyCache != nil {
		s.keyCache.long.list(rows.Len())
	}
	if end >= hi {
		end = to
	}
	return rows, end, nil
}

// span returns the span of the rows of some keys and times, without those that have expired by k.
func (s *WindowCore) span(k *clock, b bounds, from, to int64) (span, error) {
	keys, err := s.escapedBounds(b)
	if err != nil {
		return span{}, err
	}
	lo, hi, ok := k.live(from, to)
	if !ok {
		return span{}, nil
	}
	sp := span{accept: acceptWindows(s.rows, lo, hi, keys)}
	if s.rows.ByTime {
		sp.add(s.rows.Head(nil, lo), successor(s.rows.Head(nil, hi)))
		return sp, nil
	}
	sp.segments(k, lo, hi, keys)
	return sp, nil
}

// acceptWindows selects the rows whose start is in [lo, hi], of some keys.
func acceptWindows(layout keyenc.Window, lo, hi int64, keys escapedKeys) func(row []byte) bool {
	return func(row []byte) bool {
		if len(row) < layout.Least() {
			return true // damaged: decode reports it
		}
		t := layout.Time(row)
		return t >= lo && t <= hi && keys.has(row[8:])
	}
}
