// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/dsl/duequeue"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// A buffer holds the rows that a Suppress or an EmitEvery delays in one task, and releases them in order of time and
// key. The rows are in a store. An index in memory keeps their order, and also recognizes a new key without a store
// lookup. If the index outgrows its memory budget, the buffer spills: time rows in the store replace the index
// (suppress_spilled.go).
type buffer[K, V any] struct {
	bufferState
	keys        serde.Serde[bufferedKey[K]]
	rows        serde.Serde[bufferedChange[V]]
	store       *statestore.KeyValueStore[bufferedKey[K], bufferedChange[V]]
	core        *bufferStore
	countsBytes bool // the field bytes is kept up to date

	bytes int64 // the size of the rows
	first int64 // no row has an earlier time

	reserved   int64                 // the memory that the store has reserved for index
	prefetch   statestore.Prefetcher // receives the next keys of index
	later      iter.Seq[[]byte]      // the keys after those
	prefetched int                   // how many of the first keys have been prefetched
	movedAt    int64                 // the value of the field first when the spill began
	spilled    int                   // the length of the index when it was dropped
	ahead      int64                 // how far scans of time rows read past the due time, in ms
	passed     bufferedKey[K]        // if passed.row is set, a scan from passed.at resumes here, to skip tombstones
	batch      []bufferedKey[K]      // due rows that a scan has found, with the times of their time rows

	decoded bufferedKey[K] // the last key that was taken from the index
	valBuf  []byte
}

// bufferState is the part of a buffer that has no type parameters. Its store reads it too.
type bufferState struct {
	loaded bool            // count, index and the other totals are valid
	moving *duequeue.List  // during a spill, the index entries that still need a time row; else nil
	count  int             // rows in the buffer
	index  *duequeue.Index // the keys of all rows, and of some removed ones; nil after a spill
	row    []byte          // the encoded store key of the current row
	coming [64][]byte
}

// A bufferStore is the store of a buffer.
type bufferStore struct {
	*statestore.KeyValueCore
	of     *bufferState
	suffix int // bytes of the window at the end of a key
	hints  []byte
}

// Prefetcher overrides the method of the embedded store, because the buffer's store keys differ from record keys.
func (s *bufferStore) Prefetcher() statestore.Prefetcher {
	prefetch := s.KeyValueCore.Prefetcher()
	return func(keys [][]byte, _ iter.Seq[[]byte]) { s.prefetchRows(prefetch, keys) }
}

// prefetchRows prefetches the rows for the keys of the next records. It guesses that they are in the same window as the
// last record.
func (s *bufferStore) prefetchRows(prefetch statestore.Prefetcher, keys [][]byte) {
	b := s.of
	if b == nil || b.count < minPrefetchRows || len(b.row) <= s.suffix {
		return
	}
	rows, window := b.coming[:0], b.row[len(b.row)-s.suffix:]
	s.hints = s.hints[:0]
	for _, key := range keys[:min(len(keys), cap(rows))] {
		from := len(s.hints)
		s.hints = append(append(append(s.hints, 0), key...), window...)
		rows = append(rows, s.hints[from:])
	}
	if b.index != nil {
		rows = slices.DeleteFunc(rows, b.index.Lacks)
	}
	prefetch(rows, nil)
}

// minPrefetchRows is the buffer size below which prefetching is useless, because the rows stay in the CPU cache.
const minPrefetchRows = 1 << 10

// A taker receives a row that has left the buffer.
type taker[K, V any] func(K, bufferedChange[V]) error

// setRow makes the row of key the current row.
func (b *buffer[K, V]) setRow(key K) error {
	row, err := b.keys.Append(b.row[:0], bufferedKey[K]{key: key})
	if err != nil {
		return fmt.Errorf("store %s: encode key: %w", b.store.Name(), err)
	}
	b.row = row
	return nil
}

// cell returns the store's cache entry for a key. It is valid for one call of set or remove.
func (b *buffer[K, V]) cell(key K) (*statestore.Cell[bufferedChange[V]], error) {
	if err := b.setRow(key); err != nil {
		return nil, err
	}
	if b.index != nil && b.index.Lacks(b.row) {
		return b.store.NewCell(bufferedKey[K]{row: b.row})
	}
	return b.store.Cell(bufferedKey[K]{row: b.row})
}

// set sets the row of c. A row that is in the buffer keeps its time.
func (b *buffer[K, V]) set(c *statestore.Cell[bufferedChange[V]], h bufferedChange[V]) error {
	added := !c.OK
	if b.countsBytes {
		size, err := b.size(h)
		if err != nil {
			return err
		}
		if !added {
			was, err := b.size(c.Value)
			if err != nil {
				return err
			}
			size -= was
		}
		b.bytes += size
	}
	if b.store.Set(c, h, h.timestamp); !added {
		return nil
	}
	b.count, b.first = b.count+1, min(b.first, h.at)
	if b.index == nil {
		return b.addTime(h)
	}
	if fits := b.addToIndex(h); fits && b.moving == nil {
		return nil
	}
	return b.spill(h)
}

// addToIndex adds the current row to the index, and reports whether the index still fits its budget.
func (b *buffer[K, V]) addToIndex(h bufferedChange[V]) bool {
	b.index.Add(h.at, b.row)
	if b.index.Bytes() == b.reserved || b.reserve() {
		return true
	}
	b.index.Shrink()
	return b.reserve()
}

// reserve reports whether the store's memory budget has capacity for the index.
func (b *buffer[K, V]) reserve() bool {
	b.reserved = b.index.Bytes()
	return b.core.Reserve(b.reserved)
}

// remove removes the row of c, if there is one. The row's index entry stays, and is skipped when it becomes due.
func (b *buffer[K, V]) remove(c *statestore.Cell[bufferedChange[V]], timestamp int64) error {
	if !c.OK {
		return nil
	}
	at := c.Value.at
	size, err := b.size(c.Value)
	if err != nil {
		return err
	}
	b.count, b.bytes = b.count-1, b.bytes-size
	if b.store.Drop(c, timestamp); b.index != nil && b.moving == nil {
		return nil
	}
	return b.dropTime(at, timestamp)
}

// size returns what the current row, with the value h, adds to b.bytes.
func (b *buffer[K, V]) size(h bufferedChange[V]) (int64, error) {
	if !b.countsBytes {
		return 0, nil
	}
	value, err := b.rows.Append(b.valBuf[:0], h)
	b.valBuf = value
	return int64(len(b.row) + len(value)), err
}

// takeUpTo removes the rows up to the given time, and passes them to the function take. It stops when the chunk p ends.
// The argument timestamp is for the deletions in the store.
func (b *buffer[K, V]) takeUpTo(to, timestamp int64, p *plan.Portions, take taker[K, V]) error {
	if b.index == nil {
		return b.scanUpTo(to, timestamp, p, take)
	}
	for b.index.Len() > 0 && b.first <= to {
		if err := b.takeOldest(timestamp, take); err != nil || p.EndsAfter(1) {
			return err
		}
	}
	return nil
}

// takeOldest removes the first index entry, and passes its row, if it still has one, to the function take. The buffer
// must not be empty.
func (b *buffer[K, V]) takeOldest(timestamp int64, take taker[K, V]) error {
	if b.index == nil {
		return b.scanOldest(timestamp, take)
	}
	if b.prefetched--; b.prefetched <= 0 && b.count >= minPrefetchRows {
		rows := b.index.Coming(b.coming[:])
		b.prefetch(rows, b.later)
		b.prefetched = len(b.coming)
		clear(rows)
	}
	at, row := b.index.First()
	b.row = append(b.row[:0], row...)
	if err := b.core.DecodeKey(&b.decoded, row); err != nil {
		return fmt.Errorf("store %s: %w", b.store.Name(), err)
	}
	p := b.decoded
	h, ok, err := b.removeAt(at, timestamp)
	if err != nil {
		return err
	}
	b.index.RemoveFirst()
	if b.first = math.MaxInt64; b.index.Len() > 0 {
		b.first = b.index.FirstTime()
	}
	if !ok {
		return nil
	}
	return take(p.key, h)
}

// removeAt removes and returns the current row, if that row has the given time.
func (b *buffer[K, V]) removeAt(at, timestamp int64) (h bufferedChange[V], ok bool, err error) {
	c, err := b.store.Cell(bufferedKey[K]{row: b.row})
	if err != nil || !c.OK || c.Value.at != at {
		return h, false, err
	}
	h = c.Value
	return h, true, b.remove(c, timestamp)
}
