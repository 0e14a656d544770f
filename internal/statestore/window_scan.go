// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/opt"
)

// Fetch scans the rows of key whose start is in [from, to], in order of start and, with Duplicates, of their Put. The
// scan sees the store as it is at this call, open buffer included, and no later changes. It must be closed unless it is
// read to its end. In a store that is Listed or often fetched, up to 256 recent rows come from memory, at a tenth of
// the cost.
func (s *WindowStore[K, V]) Fetch(key K, from, to int64, o Order) *WindowScan[K, V] {
	return s.scan(s.c.fetchKey(s.keys.only(key), from, to, o))
}

// AppendRows appends the rows of a forward Fetch of key to dst. In a store that is Listed or often fetched, recent rows
// are in memory: then AppendRows allocates nothing and reads neither write buffers nor backing store.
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
	k, err := s.keys.encode(key)
	list, end, err := s.c.firstRows(k, err, from, to)
	return appendRows(dst, list), end, err
}

func appendRows[V any](dst []Row[V], list rowList) []Row[V] {
	rows, had := slab.Elements[typedRow[V]](list.Slice), len(dst)
	dst = slices.Grow(dst, len(rows))[:had+len(rows)]
	for i := range rows {
		// Copied field by field: copying the whole struct would read wider words than were written, which stalls the
		// CPU.
		r, row := &rows[i], &dst[had+i]
		row.Start, row.End, row.Value, row.Timestamp = r.head.time, 0, r.value, r.head.timestamp
	}
	return dst
}

// FetchAll scans the rows of all keys whose start is in [from, to], in the order of the backing store: by segment,
// encoded key, start, as Kafka Streams does on RocksDB, or with ByTime by start, encoded key. A segment is half of the
// retention, but at least a minute. See Fetch.
func (s *WindowStore[K, V]) FetchAll(from, to int64, o Order) *WindowScan[K, V] {
	return s.scan(s.c.scan(bounds{}, from, to, o))
}

// FetchRange is FetchAll for the keys from first to last, both included, which compare as in
// [KeyValueStore.Range]. An absent bound leaves that end open.
func (s *WindowStore[K, V]) FetchRange(first, last opt.V[K], from, to int64, o Order) *WindowScan[K, V] {
	return s.scan(s.c.scan(s.keys.bounds(first, last), from, to, o))
}

// All is FetchAll without bounds.
func (s *WindowStore[K, V]) All(o Order) *WindowScan[K, V] {
	return s.FetchAll(math.MinInt64, math.MaxInt64, o)
}

func (s *WindowStore[K, V]) scan(rows *rowScan) *WindowScan[K, V] {
	return &WindowScan[K, V]{keyScan[K, V]{rows: rows, store: &s.c.core}, timedScan{store: &s.c.timedCore}}
}

// Committed returns the committed view. It is safe for concurrent use.
func (s *WindowStore[K, V]) Committed() WindowView[K, V] { return WindowView[K, V]{s} }

// A WindowView reads the committed data of a window store, with the observed time of that commit. It takes no lock, and
// is safe for concurrent use alongside the worker.
type WindowView[K, V any] struct {
	s *WindowStore[K, V] // only its immutable fields and stack.view are read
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

// Fetch is [WindowStore.Fetch] over a snapshot of exactly one commit.
func (v WindowView[K, V]) Fetch(key K, from, to int64, o Order) *WindowScan[K, V] {
	return v.FetchRange(opt.Some(key), opt.Some(key), from, to, o)
}

// FetchRange is [WindowStore.FetchRange] over a snapshot of exactly one commit.
func (v WindowView[K, V]) FetchRange(first, last opt.V[K], from, to int64, o Order) *WindowScan[K, V] {
	return v.s.scan(v.s.c.scanCommitted(v.s.keys.bounds(first, last), from, to, o))
}
