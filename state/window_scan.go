// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"
	"slices"

	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/state/internal/keyenc"
)

// Fetch scans the rows of key whose start is in [from, to], in order of start and, with Duplicates, of
// their Put. The scan sees the store as it is at this call, open layer included, and no later changes.
// It must be closed unless it is read to its end. In a store that is Listed or often fetched, up to 256
// recent rows come from memory, at a tenth of the cost.
func (s *WindowStore[K, V]) Fetch(key K, from, to int64, o Order) *WindowScan[K, V] {
	s.listing.fetches++
	if held, ok := s.keys.heldScan(&s.c, key, from, to, math.MaxInt64, o, func(lo, hi int64) (span, error) {
		return s.span(s.c.clock, opt.Some(key), opt.Some(key), lo, hi)
	}); ok {
		return &WindowScan[K, V]{keyScan: held, s: s}
	}
	return s.FetchRange(opt.Some(key), opt.Some(key), from, to, o)
}

// AppendRows appends the rows of a forward Fetch of key to dst. In a store that is Listed or often fetched,
// recent rows are in memory: then AppendRows allocates nothing and reads neither layers nor base.
func (s *WindowStore[K, V]) AppendRows(dst []Row[V], key K, from, to int64) ([]Row[V], error) {
	for {
		rows, end, err := s.AppendFirstRows(dst, key, from, to)
		if err != nil || end == to {
			return rows, err
		}
		dst, from = rows, end+1
	}
}

// AppendFirstRows is AppendRows for a key that may have more rows than memory holds. It appends those that start up to
// end. If end is before to, it has appended at least one, and a call from end+1 goes on.
func (s *WindowStore[K, V]) AppendFirstRows(dst []Row[V], key K, from, to int64) (_ []Row[V], end int64, _ error) {
	s.listing.fetches++
	k, err := s.keys.encode(&s.c, key)
	if err != nil {
		return dst, to, err
	}
	lo, hi, ok := s.c.clock.live(from, to)
	if !ok {
		return dst, to, nil
	}
	rows, end, err := s.c.heldRows(k, lo, hi, func(hi int64) (span, error) {
		return s.span(s.c.clock, opt.Some(key), opt.Some(key), lo, hi)
	})
	if err != nil {
		return dst, to, err
	}
	had := len(dst)
	for i := range rows {
		r := &rows[i]
		if r.time > hi {
			break
		}
		if s.c.warmValue != nil {
			s.c.warmValue(&r.value)
		}
		dst = slices.Grow(dst, 1)[:len(dst)+1]
		row := &dst[len(dst)-1] // see heldRow.assign
		row.Start, row.End, row.Value, row.Timestamp = r.time, 0, r.value, r.timestamp
	}
	if s.c.shelf != nil {
		s.c.shelf.long.list(len(dst) - had)
	}
	if end >= hi {
		end = to
	}
	return dst, end, nil
}

// FetchAll scans the rows of all keys whose start is in [from, to], in the order of the base: by
// segment, encoded key, start, as Kafka Streams does on RocksDB, or with ByTime by start, encoded key.
// A segment is half of the retention, but at least a minute. See Fetch.
func (s *WindowStore[K, V]) FetchAll(from, to int64, o Order) *WindowScan[K, V] {
	return s.FetchRange(opt.None[K](), opt.None[K](), from, to, o)
}

// FetchRange is FetchAll for the keys from first to last, both included, which compare as in
// [KeyValueStore.Range]. An absent bound leaves that end open.
func (s *WindowStore[K, V]) FetchRange(first, last opt.V[K], from, to int64, o Order) *WindowScan[K, V] {
	return s.scan(s.c.openTimed(o, func(k *clock) (span, error) { return s.span(k, first, last, from, to) }))
}

// All is FetchAll without bounds.
func (s *WindowStore[K, V]) All(o Order) *WindowScan[K, V] {
	return s.FetchAll(math.MinInt64, math.MaxInt64, o)
}

func (s *WindowStore[K, V]) scan(rows *rowScan[V]) *WindowScan[K, V] {
	return &WindowScan[K, V]{keyScan: keyScan[K, V]{rows: rows}, s: s}
}

// span returns the span of the rows of some keys and times, without those that have expired by k.
func (s *WindowStore[K, V]) span(k *clock, first, last opt.V[K], from, to int64) (span, error) {
	keys, err := s.keys.escapedBounds(first, last)
	if err != nil {
		return span{}, err
	}
	lo, hi, ok := k.live(from, to)
	if !ok {
		return span{}, nil
	}
	sp := span{accept: acceptWindows(s.layout, lo, hi, keys)}
	if s.layout.ByTime {
		sp.add(s.layout.Head(nil, lo), successor(s.layout.Head(nil, hi)))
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

// Committed returns the committed view. Any goroutine may call it.
func (s *WindowStore[K, V]) Committed() WindowView[K, V] { return WindowView[K, V]{s} }

// A WindowView reads what is committed in a window store: the base and the committed layers, with the
// observed time of that commit. It takes no lock of the store, and any number of goroutines may use it
// beside the worker.
type WindowView[K, V any] struct {
	s *WindowStore[K, V] // only fields that never change, and stack.view
}

// Get returns the value of the row of key and start as of the last Commit.
func (v WindowView[K, V]) Get(key K, start int64) (value V, timestamp int64, ok bool, err error) {
	sc := v.Fetch(key, start, start, Backward) // the last one of duplicates
	if sc.Next() {
		value, timestamp, ok = sc.Value(), sc.Timestamp(), true
	}
	if err = sc.Err(); err == nil {
		err = sc.Close()
	}
	return value, timestamp, ok, err
}

// Fetch is [WindowStore.Fetch] over what is committed: all of one commit, and nothing of the next.
func (v WindowView[K, V]) Fetch(key K, from, to int64, o Order) *WindowScan[K, V] {
	return v.FetchRange(opt.Some(key), opt.Some(key), from, to, o)
}

// FetchRange is [WindowStore.FetchRange] over what is committed.
func (v WindowView[K, V]) FetchRange(first, last opt.V[K], from, to int64, o Order) *WindowScan[K, V] {
	s := v.s
	return s.scan(s.c.openTimedView(o, func(k *clock) (span, error) { return s.span(k, first, last, from, to) }))
}

// A WindowScan reads rows of a window store. It belongs to one goroutine.
//
//	sc := store.Fetch(key, from, to, state.Forward)
//	defer sc.Close()
//	for sc.Next() {
//		use(sc.Start(), sc.Value())
//	}
//	return sc.Err()
type WindowScan[K, V any] struct {
	keyScan[K, V]
	s     *WindowStore[K, V]
	start int64
	seq   uint32
}

// Next moves to the next row. It returns false at the end or after an error, which Err returns; the
// scan has then freed its resources.
func (sc *WindowScan[K, V]) Next() bool {
	if r := sc.rows.nextHeld(); r != nil {
		sc.start, sc.seq = r.time, uint32(r.rest)
		return true
	}
	if !sc.rows.next() {
		return false
	}
	var err error
	if sc.key, sc.start, sc.seq, err = sc.s.decode(sc.rows.key); err != nil {
		sc.rows.fail(err)
	}
	return err == nil
}

// Start returns the start of the row's window, ms since the Unix epoch.
func (sc *WindowScan[K, V]) Start() int64 { return sc.start }
