// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"math"

	"github.com/millrace/millrace/internal/dsl/timers"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// A Detect operator keeps two kinds of rows in order of time: buffered events that wait for earlier ones, and one timer
// for each key whose partial matches can time out. A timer fires at or before the first timeout of its key. It may be
// early, because it is not moved when a partial match ends. After it fires, it is set to the next timeout.

// advance does the work that is due by now: it matches buffered events, and then ends timed-out partial matches.
func (d *detection[K, V]) advance(now int64) error {
	closed := now - d.lateness
	for {
		ok, err := d.takeEarly(closed)
		if err != nil || ok && d.chunks.EndsAfter(1) {
			return err
		}
		if !ok {
			break
		}
	}
	for {
		timer, ok, err := d.timers.Take(closed)
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		if timer.Stored {
			if err := d.store.Delete(rowKey[K]{kind: timerRow, at: timer.At, key: timer.Row}, timer.At); err != nil {
				return err
			}
		}
		if err := d.settle(timer.Row, closed); err != nil || d.chunks.EndsAfter(1) {
			return err
		}
	}
	d.clock.Due = d.wakeAt(min(d.early.queue.Next(), d.timers.Next()))
	return nil
}

// takenAtOnce is the most events that one call of takeWaiting matches.
const takenAtOnce = 4096

// takeWaiting matches the next buffered events before they are due, because the input has paused.
func (d *detection[K, V]) takeWaiting() error {
	for range takenAtOnce {
		if ok, err := d.takeEarly(timers.Never); err != nil || !ok {
			return err
		}
	}
	return nil
}

// takeEarly matches the earliest buffered event, if its time is at most upTo. A failure is attributed to that event,
// not to the record that advanced the time.
func (d *detection[K, V]) takeEarly(upTo int64) (ok bool, err error) {
	from, ok, err := d.early.take(&d.waited, upTo)
	if err != nil || !ok {
		return false, err
	}
	current := d.env.Current()
	before := current.Waited
	current.Waited = d.letter
	defer func() {
		if v := recover(); v != nil {
			err = d.env.Panicked(v)
			d.here.Resume()
		}
		current.Waited = before
	}()
	return true, d.take(&d.waited, from)
}

// letterOf returns a function that encodes an event for a dead letter, ignoring encoding errors.
func letterOf[K, V any](r *processor.Record[K, V], keys serde.Serde[K], values serde.Serde[V]) func() plan.Raw {
	return func() plan.Raw {
		key, _ := keys.Append([]byte{}, r.Key)
		value, _ := values.Append([]byte{}, r.Value)
		return plan.Raw{Key: key, Value: value, Headers: r.Headers, Timestamp: r.Timestamp, Offset: -1}
	}
}

// crowded implements [plan.Portions.Crowded]: it returns the stream time at which about the given number of rows are
// due.
func (d *detection[K, V]) crowded(rows int) int64 {
	return d.wakeAt(min(d.early.queue.Crowded(rows), d.timers.Crowded(rows)))
}

// wakeAt returns the stream time at which a row with the given time is due.
func (d *detection[K, V]) wakeAt(at int64) int64 {
	if at == timers.Never {
		return at
	}
	return at + d.lateness
}

// saveTimer writes a timer to the store.
func (d *detection[K, V]) saveTimer(at, _ int64, key K) error {
	return d.store.Put(rowKey[K]{kind: timerRow, at: at, key: key}, nil, at)
}

// timerKey returns the store key of a timer. With a nil key it returns a scan bound.
func timerKey[K any](at int64, key *K) rowKey[K] {
	if key == nil {
		return rowKey[K]{kind: timerRow, at: at, bare: true}
	}
	return rowKey[K]{kind: timerRow, at: at, key: *key}
}

// settle ends the timed-out partial matches of a key, and sets its timer again.
func (d *detection[K, V]) settle(key K, now int64) error {
	c, err := d.store.Cell(rowKey[K]{kind: keyRow, key: key})
	if err != nil || !c.OK {
		return err
	}
	if err := d.update(key, c, &move{now: now}); err != nil {
		return err
	}
	return d.send(key, nil)
}

// allTimes is the start of a scan that skips no row.
const allTimes = math.MinInt64

// rowsFrom returns the bound of a scan for the rows of one kind, at or after the given time.
func rowsFrom[K any](kind byte, from int64) rowKey[K] {
	if from == allTimes {
		return rowKey[K]{kind: kind + 1, at: math.MaxInt64, number: math.MaxInt64, bare: true}
	}
	return rowKey[K]{kind: kind, at: from - 1, number: math.MaxInt64, bare: true}
}

// scan calls fn for the rows of one kind that are not earlier than the bound, until fn returns false. Times are stored
// in descending order, so state.Backward gives the earliest row first.
func scan[K, V any](store *statestore.KeyValueStore[rowKey[K], *row[V]], kind byte, from rowKey[K], order statestore.Order, fn func(at rowKey[K]) bool) error {
	sc := store.Range(opt.Some(rowKey[K]{kind: kind, at: math.MaxInt64, number: math.MaxInt64, bare: true}), opt.Some(from), order)
	defer sc.Close() //nolint:errcheck // Err reports any failure of the scan
	for sc.Next() {
		if at := sc.Key(); at.kind == kind && !fn(at) {
			break
		}
	}
	return sc.Err()
}

// loadPresent fills the filter of the keys that have partial matches. If the store has too many keys, or some cannot be
// read, the filter lets every key pass. A later lookup then reports the read error.
func (d *detection[K, V]) loadPresent() {
	err := scan(d.store, keyRow, rowsFrom[K](keyRow, allTimes), statestore.Backward, func(at rowKey[K]) bool {
		if d.present.n == mostCounts/8 || d.present.add(at.key) != nil {
			d.present.fill()
			return false
		}
		return true
	})
	if err != nil {
		d.present.fill()
	}
}
