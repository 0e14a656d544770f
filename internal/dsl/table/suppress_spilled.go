// SPDX-License-Identifier: Apache-2.0

package table

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
)

// A buffer (suppress_buffer.go) spills if its in-memory index outgrows its memory budget. For each row, it then writes
// a time row: a store entry that sorts by the row's time. Scans of the time rows replace the index.

// Spilled implements [plan.Buffer]. It is true from the start of the spill.
func (s *bufferStore) Spilled() bool {
	return s.of != nil && s.of.loaded && (s.of.index == nil || s.of.moving != nil)
}

// movedPerRow is how many older rows get their time row each time that a row is added. Writing all time rows at once
// would take several times the index's memory until the next commit.
const movedPerRow = 8

// spill is called for each new row h once the index has outgrown its budget. The index stays in use until all rows have
// a time row.
func (b *buffer[K, V]) spill(h bufferedChange[V]) error {
	var err error
	if b.moving == nil {
		b.moving, b.movedAt = b.index.List(), b.first
	} else {
		err = b.addTime(h)
	}
	for n := 0; n < movedPerRow && err == nil; n++ {
		at, row, ok := b.moving.Take()
		if !ok {
			began := b.moving.Len()
			b.dropIndex()
			b.first, b.spilled = min(b.first, b.movedAt), max(b.spilled, began) // scans will also find time rows whose rows are gone
			return nil
		}
		if at >= b.first {
			err = b.putTime(at, row, h.timestamp)
		}
	}
	b.loaded = err == nil
	return err
}

func (b *buffer[K, V]) dropIndex() {
	b.spilled = b.index.Len()
	b.index, b.moving, b.later, b.passed.row = nil, nil, nil, nil
	b.core.Reserve(0)
}

// putTime writes a time row that may exist already.
func (b *buffer[K, V]) putTime(at int64, row []byte, timestamp int64) error {
	return b.store.Put(bufferedKey[K]{timed: true, at: at, row: row}, bufferedChange[V]{mark: true}, timestamp)
}

// addTime adds the time row for b.row. Deleting it before the next commit writes no tombstone to the changelog.
func (b *buffer[K, V]) addTime(h bufferedChange[V]) error {
	if h.at == b.passed.at {
		b.passed.row = nil
	}
	c, err := b.store.NewCell(bufferedKey[K]{timed: true, at: h.at, row: b.row})
	if err == nil {
		b.store.Set(c, bufferedChange[V]{mark: true}, h.timestamp)
	}
	return err
}

// dropTime deletes the time row that b.row has for the given time.
func (b *buffer[K, V]) dropTime(at, timestamp int64) error {
	return b.store.Delete(bufferedKey[K]{timed: true, at: at, row: b.row}, timestamp)
}

// maxScanAhead is the most that a scan reads past the due time: a minute, in ms.
const maxScanAhead = 60_000

// scanUpTo is takeUpTo for a spilled buffer. It scans a little past the due time, to learn when the next row is due.
// Each time that it finds no row there, it doubles the distance.
func (b *buffer[K, V]) scanUpTo(due, timestamp int64, chunks *plan.Portions, take taker[K, V]) error {
	if b.count == 0 {
		b.first = math.MaxInt64
		return nil
	}
	b.ahead = min(2*b.ahead+1, maxScanAhead)
	to := min(due, math.MaxInt64-b.ahead) + b.ahead
	next := min(to, math.MaxInt64-1) + 1
	stopped := false
	b.batch = b.batch[:0]
	err := b.eachTime(b.first, to, func(p bufferedKey[K]) (bool, error) {
		if p.at > due {
			next, b.ahead = p.at, 0
			return false, nil
		}
		b.batch = append(b.batch, bufferedKey[K]{at: p.at, key: p.key})
		if stopped = chunks.EndsAfter(1); stopped {
			next = p.at
		} else if len(b.batch) == batchRows {
			return true, b.takeBatch(timestamp, take)
		}
		return !stopped, nil
	})
	if err == nil {
		err = b.takeBatch(timestamp, take)
	}
	if err != nil {
		return err
	}
	if stopped {
		b.passed = bufferedKey[K]{timed: true, at: next, row: slices.Clone(b.row)}
	}
	if b.first = next; b.count == 0 {
		b.first = math.MaxInt64
	}
	return nil
}

// batchRows is how many rows are read together. That is fast, because the rows of a window are adjacent on disk.
const batchRows = 256

// takeBatch passes the rows of b.batch to the function take, and empties the batch.
func (b *buffer[K, V]) takeBatch(timestamp int64, take taker[K, V]) error {
	batch := b.batch
	b.batch = batch[:0]
	err := b.store.Prefetch(batch)
	for i := 0; i < len(batch) && err == nil; i++ {
		err = b.takeAt(batch[i], timestamp, take)
	}
	return err
}

// scanOldest is takeOldest for a spilled buffer. It starts with a short time span and widens it, because a scan copies
// all uncommitted rows in its span.
func (b *buffer[K, V]) scanOldest(timestamp int64, take taker[K, V]) error {
	for length := int64(1); ; length *= 2 {
		to := b.first + length - 1
		if length <= 0 || to < b.first {
			to = math.MaxInt64
		}
		found := false
		err := b.eachTime(b.first, to, func(p bufferedKey[K]) (bool, error) {
			found, b.first = true, p.at
			return false, b.takeAt(p, timestamp, take)
		})
		if err != nil || found || to == math.MaxInt64 {
			return err
		}
		b.first = to + 1
	}
}

// eachTime calls fn for the time rows in [from, to], in order of time and key, until fn returns false.
func (b *buffer[K, V]) eachTime(from, to int64, fn func(bufferedKey[K]) (bool, error)) error {
	end := opt.None[bufferedKey[K]]()
	if to < math.MaxInt64 {
		end = opt.Some(bufferedKey[K]{timed: true, at: to + 1, bare: true})
	}
	begin := bufferedKey[K]{timed: true, at: from, bare: true}
	if b.passed.row != nil && b.passed.at == from {
		begin = b.passed
	}
	sc := b.store.Range(opt.Some(begin), end, statestore.Forward)
	defer sc.Close() //nolint:errcheck // Err reports any failure of the scan
	for sc.Next() {
		p := sc.Key()
		if p.at > to {
			break
		}
		if more, err := fn(p); err != nil || !more {
			return err
		}
	}
	return sc.Err()
}

// takeAt finds the row that belongs to the time row p, and passes it to the function take.
func (b *buffer[K, V]) takeAt(p bufferedKey[K], timestamp int64, take taker[K, V]) error {
	if err := b.setRow(p.key); err != nil {
		return err
	}
	h, ok, err := b.removeAt(p.at, timestamp)
	switch {
	case err != nil:
		return err
	case !ok:
		return b.dropTime(p.at, timestamp)
	}
	return take(p.key, h)
}
