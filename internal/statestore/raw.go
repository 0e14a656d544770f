// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/encoding/keyorder"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/statestore/keyenc"
)

// A RawView reads the committed rows of any kind of store as bytes, for queries that forward them. It takes no lock,
// and is safe for concurrent use alongside the worker. After the DB is closed, its methods return [ErrClosed].
//
// A row is identified by its place: its encoded key with the times of its window or session. Places sort by key and
// then by time. In a window store with ByTime, they sort by time first. The store's DecodeRow decodes them.
type RawView struct {
	stack *stack
	clock *clock // nil: rows do not expire
	// ranges returns the key ranges of a span, each sorted by place.
	ranges  func(k *clock, s Span) rawSpan
	slicing *slicing // nil unless the rows are slices, which Scan merges into windows
}

// Readable is the [Core] of a store whose rows can be read as bytes.
type Readable interface {
	Core
	// Raw returns the view of the store in bytes. It is safe for concurrent use.
	Raw() RawView
	// Places returns a function that maps the key of a changelog record to the place of its row. ok is false if the row
	// is not in the span, or if the record is not a row.
	Places(s Span) func(record []byte) (place []byte, ok bool, err error)
	// Texts returns the JSON conversions of keys and values, for callers that do not know their types.
	Texts() (keys, values serdecore.Text)
	// SameValue reports whether two encodings decode to equal values.
	SameValue(a, b []byte) bool
	// Split splits a place into the encoded key and the times of its window or session, which are 0 if it has none.
	Split(place []byte) (key []byte, start, end int64, err error)
}

// A Span selects the rows to read.
type Span struct {
	// First and Last are encoded keys, both included; nil leaves an end open.
	First, Last []byte
	// Prefix selects the keys that begin with First, and ignores Last. It is only for key-value stores.
	Prefix bool
	// From and To are ms since the Unix epoch. For windows they are the first and the last start. For sessions they are
	// the earliest end and the latest start.
	From, To int64
	Order    Order
	// Keys is the order of the keys. Default: the order of their encodings.
	Keys keyorder.Order `json:",omitempty"`
	// Suffix is the length of the window at the end of each key of a key-value store. If it is set, First and Last
	// bound the keys first, and then their windows.
	Suffix int `json:",omitempty"`
	// Index is the [Index.ID] of a secondary index, if the span is one of that index. First and Last are then index keys,
	// and the place of a row is its index key followed by its own key.
	Index string `json:",omitempty"`
}

// A rawSpan describes which stored rows a scan of a [RawView] reads.
type rawSpan struct {
	span
	before int // how many bytes of a stored key precede the place
	times  timeRange
}

// Cover returns encoded keys such that [lower, upper) has all keys of the span. Nil leaves an end open.
func (s Span) Cover() (lower, upper []byte) {
	if sp := keyValueRanges(nil, s); len(sp.ranges) == 1 {
		return sp.ranges[0].lower, sp.ranges[0].upper
	}
	return nil, nil
}

// Raw implements [Readable].
func (s *KeyValueCore) Raw() RawView {
	return RawView{stack: &s.stack, ranges: keyValueRanges}
}

// Places implements [Readable].
func (s *KeyValueCore) Places(q Span) func([]byte) ([]byte, bool, error) {
	sp := keyValueRanges(nil, q)
	return func(record []byte) ([]byte, bool, error) {
		covered := slices.ContainsFunc(sp.ranges, func(r keyRange) bool { return r.has(record) })
		return record, covered && (sp.accept == nil || sp.accept(record)), nil
	}
}

// Raw implements [Readable].
func (s *WindowCore) Raw() RawView {
	several := s.options.Duplicates || s.slicing != nil
	return RawView{&s.stack, s.clock, func(k *clock, q Span) rawSpan { return windowRanges(s.rows, several, k, q) }, s.slicing}
}

// Places implements [Readable].
func (s *WindowCore) Places(q Span) func([]byte) ([]byte, bool, error) {
	before := 8
	if s.rows.ByTime {
		before = 0
	}
	return places(s.rows, before, acceptWindows(s.rows, q.From, q.To, escapeKeys(q.Keys, q.First, q.Last)))
}

// Raw implements [Readable].
func (s *SessionCore) Raw() RawView {
	return RawView{&s.stack, s.clock, func(k *clock, q Span) rawSpan { return sessionRanges(s.rows, k, q) }, nil}
}

// Places implements [Readable].
func (s *SessionCore) Places(q Span) func([]byte) ([]byte, bool, error) {
	return places(s.rows, 8, acceptSessions(s.rows, q.From, math.MaxInt64, q.To, escapeKeys(q.Keys, q.First, q.Last)))
}

func places(l layout, before int, accept func(row []byte) bool) func([]byte) ([]byte, bool, error) {
	return func(record []byte) ([]byte, bool, error) {
		if bytes.Equal(record, marksRecord) {
			return nil, false, nil
		}
		row, err := l.FromChangelog(nil, record)
		if err != nil {
			return nil, false, fmt.Errorf("key %x: %w: %w", record, ErrDamaged, err)
		}
		return row[before:], accept(row), nil
	}
}

func keyValueRanges(_ *clock, q Span) rawSpan {
	if q.Prefix {
		return rawSpan{span: span{ranges: []keyRange{{q.First, successor(bytes.Clone(q.First))}}}}
	}
	return rawSpan{span: keySpan(q.Keys, q.Suffix, q.First, q.Last)}
}

func windowRanges(layout keyenc.Window, duplicates bool, k *clock, q Span) (sp rawSpan) {
	lo, hi, ok := k.live(q.From, q.To)
	if !ok {
		return sp
	}
	if !layout.ByTime {
		sp.before, sp.times = 8, timeRange{lo, hi, placeEnd}
	}
	if lo == hi && !duplicates && oneKey(q.First, q.Last) {
		sp.only = layout.Append(nil, q.First, lo, 0)
		return sp
	}
	keys := escapeKeys(q.Keys, q.First, q.Last)
	sp.accept = acceptWindows(layout, lo, hi, keys)
	if layout.ByTime {
		sp.add(layout.Head(nil, lo), successor(layout.Head(nil, hi)))
	} else {
		sp.eachSegment(k, lo, hi, keys)
	}
	return sp
}

func sessionRanges(layout keyenc.Session, k *clock, q Span) (sp rawSpan) {
	lo, hi, ok := k.live(q.From, math.MaxInt64)
	if !ok {
		return sp
	}
	keys := escapeKeys(q.Keys, q.First, q.Last)
	sp.before, sp.times = 8, timeRange{lo, math.MaxInt64, 8 + 8} // the end and the start
	sp.accept = acceptSessions(layout, lo, math.MaxInt64, q.To, keys)
	sp.eachSegment(k, lo, hi, keys)
	return sp
}

// eachSegment adds a key range for each time segment from lo to hi. There are few segments, because each covers half of
// the time for which rows are kept.
func (sp *span) eachSegment(k *clock, lo, hi int64, keys escapedKeys) {
	last := keyenc.SegmentOf(hi, k.segment)
	for n := keyenc.SegmentOf(lo, k.segment); n <= last; n++ {
		sp.addSegment(n, lo, hi, keys)
	}
}

// Get returns the value of an encoded key. The caller owns the value. ok is false if there is none. Get is only for
// key-value stores.
func (v RawView) Get(key []byte) (value []byte, timestamp int64, ok bool, err error) {
	if unpaid := &v.stack.packedView.unpaid; unpaid.Load() > 0 {
		unpaid.Add(-1)
	}
	body, ok, err := v.body(v.stack.committedView(), key)
	if !ok {
		return nil, 0, false, v.failed(err)
	}
	return body[stampLen:], int64(binary.BigEndian.Uint64(body)), true, nil
}

// body returns the timestamp and value of the row with a stored key.
func (v RawView) body(seen committedBuffers, key []byte) (body []byte, ok bool, err error) {
	body, ok, err = lookup(nil, seen.buffers, v.stack.base, v.stack.hash(key), key)
	if err == nil && ok && len(body) < stampLen {
		err = ErrDamaged
	}
	return body, ok && err == nil, err
}

func (v RawView) failed(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("store %s: %w", v.stack.name, err)
}

// countedRows is the number of rows up to which [RawView.About] counts exactly.
const countedRows = 10_000

// About returns how many rows there are: exactly for up to ten thousand, else estimated.
func (v RawView) About() (n int64, err error) {
	rows, err := v.Scan(Span{From: math.MinInt64, To: math.MaxInt64})
	if err != nil {
		return 0, err
	}
	for rows.Next() {
		if n++; n > countedRows {
			if base, ok := v.stack.base.(Counted); ok {
				added, err := v.stack.addedByBuffers()
				return max(n, base.About()+added), errors.Join(v.failed(err), rows.Close())
			}
			return n, rows.Close()
		}
	}
	return n, rows.Err()
}

// sampledRows is about how many changes of each write buffer addedByBuffers looks at.
const sampledRows = 256

// addedByBuffers estimates by how many rows the committed buffers exceed the backing store. It is safe for concurrent
// use.
func (s *stack) addedByBuffers() (n int64, err error) {
	buffers := s.committedView().buffers
	for i, l := range buffers {
		step := l.Len()/sampledRows + 1
		for at := 0; at < l.Len(); at += step {
			_, was, err := lookup(nil, buffers[:i], s.base, s.hash(l.key(at)), l.key(at))
			if err != nil {
				return 0, err
			}
			if _, is := l.body(at); is && !was {
				n += int64(step)
			} else if was && !is {
				n -= int64(step)
			}
		}
	}
	return n, nil
}

// Scan reads the rows of a span, sorted by place, from a snapshot of exactly one commit. The result must be closed
// unless it is read to its end, or the DB cannot close.
func (v RawView) Scan(s Span) (RawRows, error) {
	if s.Index != "" {
		return v.scanIndex(s)
	}
	var parts []RawRows
	from, to := s.From, s.To
	if v.slicing != nil {
		s.To = v.slicing.lastFor(to)
	}
	drop := func() error {
		err := closeAll(parts)
		parts = nil
		return err
	}
	err := v.stack.openCommitted(func(seen committedBuffers) error {
		k := v.clock
		if k != nil {
			m, err := v.stack.committedMarks(seen)
			if err != nil {
				return err
			}
			k = k.at(m)
			from = max(s.From, k.floor+1, 0)
		}
		sp := v.ranges(k, s)
		if sp.only != nil {
			body, ok, err := v.body(seen, sp.only)
			if ok {
				parts = append(parts, &rawRow{place: sp.only[sp.before:], body: body})
			}
			return err
		}
		for _, r := range sp.ranges {
			part := &rawRange{view: v, span: &sp, buffers: seen.buffers, left: r, rows: merge{order: sp.direction(r, s.Order)}}
			parts = append(parts, part)
			if err := part.rows.stack(seen.buffers, v.stack.base, r); err != nil {
				return err
			}
		}
		return nil
	}, drop)
	if err != nil {
		return nil, v.failed(errors.Join(err, drop()))
	}
	if v.slicing != nil {
		return v.windowsOf(s.Merge(parts...), from, to, s.Order), nil
	}
	return s.Merge(parts...), nil
}
