// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/dsl/duequeue"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// A buffer has the rows that a Suppress or an EmitEvery holds back in one task, and gives them out in order of time and
// key. The rows are in a store. Their order is in an index in memory, which also tells a new key without a lookup. If the
// index outgrows its share of the memory, time rows in the store take its place (suppress_spilled.go).
type buffer[K, V any] struct {
	bufferState
	keys        serde.Serde[bufferedKey[K]]
	rows        serde.Serde[bufferedChange[V]]
	store       *state.KeyValueStore[bufferedKey[K], bufferedChange[V]]
	core        *bufferStore
	countsBytes bool // bytes is counted

	bytes int64 // their size
	first int64 // no row has an earlier time

	reserved   int64            // the memory of index, as the store knows it
	prefetch   state.Prefetcher // takes the coming places
	later      iter.Seq[[]byte] // the places after them
	prefetched int              // so many of the first places were given to the store as a hint
	movedAt    int64            // first, when the spill began
	spilled    int              // length of the index when it was given up
	ahead      int64            // ms by which the last scan of time rows went beyond what was due, if it found nothing there
	passed     bufferedKey[K]   // if it has a row: no time row of its time is before it, but many tombstones may be
	batch      []bufferedKey[K] // due rows that a scan has found, with the times of their time rows

	decoded bufferedKey[K] // the last place that was taken from the index
	valBuf  []byte
}

// bufferState is the part of a buffer that has no type parameters, which its store reads too.
type bufferState struct {
	loaded bool            // count, index and the like are valid
	moving *duequeue.List  // places of the index that are still to get a time row; nil: it does not spill
	count  int             // rows in the buffer
	index  *duequeue.Index // of the places of all rows, and of some that were removed; nil: the store has time rows
	row    []byte          // the encoded place of the row at hand
	coming [64][]byte
}

// A bufferStore is the store of a buffer.
type bufferStore struct {
	*state.KeyValueCore
	of     *bufferState
	suffix int // bytes of the window at the end of a key
	hints  []byte
}

// Prefetcher hides that of the embedded store, which would take the keys of records for those of rows.
func (s *bufferStore) Prefetcher() state.Prefetcher {
	warm := s.KeyValueCore.Prefetcher()
	return func(keys [][]byte, _ iter.Seq[[]byte]) { s.prefetchRows(warm, keys) }
}

// prefetchRows takes the keys of the next records as a hint, and guesses that they fall into the window of the last one.
func (s *bufferStore) prefetchRows(warm state.Prefetcher, keys [][]byte) {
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
	warm(rows, nil)
}

// minPrefetchRows is the number of rows up to which a buffer stays in the processor's cache.
const minPrefetchRows = 1 << 10

// A taker gets a row that has left the buffer.
type taker[K, V any] func(K, bufferedChange[V]) error

// setRow makes the row of key the one at hand.
func (b *buffer[K, V]) setRow(key K) error {
	row, err := b.keys.Append(b.row[:0], bufferedKey[K]{key: key})
	if err != nil {
		return fmt.Errorf("store %s: encode key: %w", b.store.Name(), err)
	}
	b.row = row
	return nil
}

// cell returns the cell of a key, for one call of set or remove.
func (b *buffer[K, V]) cell(key K) (*state.Cell[bufferedChange[V]], error) {
	if err := b.setRow(key); err != nil {
		return nil, err
	}
	if b.index != nil && b.index.Lacks(b.row) {
		return b.store.NewCell(bufferedKey[K]{row: b.row})
	}
	return b.store.Cell(bufferedKey[K]{row: b.row})
}

// set sets the row of c. A row that is in the buffer keeps its time.
func (b *buffer[K, V]) set(c *state.Cell[bufferedChange[V]], h bufferedChange[V]) error {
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

// addToIndex adds the row at hand, and reports whether the index still fits.
func (b *buffer[K, V]) addToIndex(h bufferedChange[V]) bool {
	b.index.Add(h.at, b.row)
	if b.index.Bytes() == b.reserved || b.reserve() {
		return true
	}
	b.index.Shrink()
	return b.reserve()
}

// reserve reports whether the store has room for the index.
func (b *buffer[K, V]) reserve() bool {
	b.reserved = b.index.Bytes()
	return b.core.Reserve(b.reserved)
}

// remove removes the row of c, if there is one. The index keeps its place, which is skipped when it is due.
func (b *buffer[K, V]) remove(c *state.Cell[bufferedChange[V]], timestamp int64) error {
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

// size returns what the row at hand adds to bytes with the value h.
func (b *buffer[K, V]) size(h bufferedChange[V]) (int64, error) {
	if !b.countsBytes {
		return 0, nil
	}
	value, err := b.rows.Append(b.valBuf[:0], h)
	b.valBuf = value
	return int64(len(b.row) + len(value)), err
}

// takeUpTo gives the rows up to the time to to take, until the portion ends. Their deletions get the timestamp.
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

// takeOldest gives the first row to take, or only removes a place before it that has no row. The buffer is not empty.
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

// removeAt removes and returns the row at hand, if it has the time at.
func (b *buffer[K, V]) removeAt(at, timestamp int64) (h bufferedChange[V], ok bool, err error) {
	c, err := b.store.Cell(bufferedKey[K]{row: b.row})
	if err != nil || !c.OK || c.Value.at != at {
		return h, false, err
	}
	h = c.Value
	return h, true, b.remove(c, timestamp)
}
