// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/dsl/timers"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// earlyEvents buffers the events of a task while earlier events may still arrive. Each event is a row in the store of
// the Detect operator.
type earlyEvents[K, V any] struct {
	store    *statestore.KeyValueStore[rowKey[K], *row[V]]
	queue    *timers.Queue[earlyKey[K]]
	restored int64             // the latest time of the events that the store had when the task started
	unplaced int64             // counts the events without an [origin], to give each its own row number
	free     freeList[*row[V]] // unused rows, each with memory for an event
}

// maxFreeEvents limits the unused rows that are kept. With coarse timestamps, about this many events are due at once.
const maxFreeEvents = 1024

// An earlyKey distinguishes events with the same time.
type earlyKey[K any] struct {
	number int64
	key    K
}

func (k earlyKey[K]) at(time int64) rowKey[K] {
	return rowKey[K]{kind: earlyRow, at: time, number: k.number, key: k.key}
}

func newEarlyEvents[K, V any](store *statestore.KeyValueStore[rowKey[K], *row[V]], prefetch statestore.Prefetcher, keys serde.Serde[K]) *earlyEvents[K, V] {
	e, places := &earlyEvents[K, V]{store: store, restored: math.MinInt64}, rowKeys(keys)
	if scan(store, earlyRow, rowsFrom[K](earlyRow, allTimes), statestore.Forward, func(latest rowKey[K]) bool { e.restored = latest.at; return false }) != nil {
		e.restored = timers.Never // assume that any event may be stored; a later read of the bad row reports the error
	}
	e.queue = timers.NewQueue(func(from int64, first *earlyKey[K], fn func(at, number int64, row earlyKey[K]) bool) error {
		begin := rowsFrom[K](earlyRow, from)
		if first != nil {
			begin = first.at(from)
		}
		return scan(store, earlyRow, begin, statestore.Backward, func(k rowKey[K]) bool { return fn(k.at, k.number, earlyKey[K]{k.number, k.key}) })
	}, nil)
	e.queue.Announce(func(dst []byte, at int64, k earlyKey[K]) ([]byte, error) { return places.Append(dst, k.at(at)) }, prefetch)
	return e
}

// add buffers an event. An event that is reprocessed after a crash gets the same row as before.
func (e *earlyEvents[K, V]) add(r *processor.Record[K, V], from origin) error {
	k := earlyKey[K]{int64(from), r.Key}
	var c *statestore.Cell[*row[V]]
	for c == nil || c.OK && from < 0 {
		if from < 0 { // the row number is usually the event's origin; without one, find an unused number
			e.unplaced++
			k.number = math.MinInt64 + e.unplaced
		}
		var err error
		if c, err = e.cell(k.at(r.Timestamp)); err != nil {
			return err
		}
	}
	if !c.OK {
		e.queue.Add(r.Timestamp, k.number, k)
	}
	kept := e.free.take()
	if kept == nil {
		kept = &row[V]{event: new(V)}
	}
	*kept.event, kept.headers = r.Value, slices.Clone(r.Headers)
	e.store.Set(c, kept, r.Timestamp)
	return nil
}

// cell returns the cell for an event that this task has not added yet.
func (e *earlyEvents[K, V]) cell(k rowKey[K]) (*statestore.Cell[*row[V]], error) {
	if k.at > e.restored {
		return e.store.NewCell(k)
	}
	return e.store.Cell(k)
}

// take moves the earliest event to r, if its time is at most upTo.
func (e *earlyEvents[K, V]) take(r *processor.Record[K, V], upTo int64) (from origin, ok bool, err error) {
	for {
		due, ok, err := e.queue.Take(upTo)
		if err != nil || !ok {
			return 0, false, err
		}
		c, err := e.store.Cell(due.Row.at(due.At))
		if err != nil {
			return 0, false, err
		}
		if !c.OK {
			continue
		}
		r.Key, r.Value, r.Timestamp, r.Headers = due.Row.key, *c.Value.event, due.At, c.Value.headers
		if !c.Lent() {
			*c.Value.event, c.Value.headers = *new(V), nil
			e.free.giveUpTo(c.Value, maxFreeEvents)
		}
		e.store.Drop(c, due.At)
		return origin(due.Row.number), true, nil
	}
}
