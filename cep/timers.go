// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"math"

	"github.com/millrace/millrace/internal/timers"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// What waits for time lies in rows that are ordered by it: events that earlier ones may still
// come before, and a timer for each key that has something to expire. A timer is not after the
// first partial match of its key that expires; it is not moved when that is over, but when it is due.

// advance does what is due at a time: it takes early events, then ends what has expired.
func (d *detection[K, V]) advance(now int64) error {
	closed := now - d.lateness
	for {
		event, ok, err := d.early.Take(closed)
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		r, _, found, err := d.store.Get(event.Row)
		if err != nil || !found {
			return err
		}
		if err := d.store.Delete(event.Row, event.At); err != nil {
			return err
		}
		if err := d.take(&processor.Record[K, V]{Key: event.Row.key, Value: *r.event, Timestamp: event.At}, origin(event.Row.number)); err != nil {
			return err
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
		if err := d.settle(timer.Row, closed); err != nil {
			return err
		}
	}
	d.clock.Due = d.wakeAt(min(d.early.Next(), d.timers.Next()))
	return nil
}

// announce has the queues tell the store which rows are read next.
func (d *detection[K, V]) announce(keys serde.Serde[K]) {
	places := rowKeys(keys)
	d.early.Announce(func(dst []byte, _ int64, at rowKey[K]) ([]byte, error) { return places.Append(dst, at) }, d.store.WarmerOf(nil, nil))
	d.timers.Announce(func(dst []byte, _ int64, key K) ([]byte, error) { return keys.Append(dst, key) }, d.store.WarmerOf([]byte{keyRow}, nil))
}

// wakeAt is when a time is closed.
func (d *detection[K, V]) wakeAt(at int64) int64 {
	if at == timers.Never {
		return at
	}
	return at + d.lateness
}

// keepEarly keeps an event until no earlier one can come any more. One that is processed again gets the
// same row.
func (d *detection[K, V]) keepEarly(r processor.Record[K, V], from origin) error {
	at := rowKey[K]{kind: earlyRow, at: r.Timestamp, number: int64(from), key: r.Key}
	for taken := from < 0; taken; { // any free row, behind those from before
		d.unplaced++
		at.number = math.MinInt64 + d.unplaced
		var err error
		if _, _, taken, err = d.store.Get(at); err != nil {
			return err
		}
	}
	if err := d.store.Put(at, &row[V]{event: &r.Value}, r.Timestamp); err != nil {
		return err
	}
	d.early.Add(r.Timestamp, at.number, at)
	d.clock.Before(d.wakeAt(r.Timestamp))
	return nil
}

// saveTimer puts a timer into the store.
func (d *detection[K, V]) saveTimer(at, _ int64, key K) error {
	return d.store.Put(rowKey[K]{kind: timerRow, at: at, key: key}, nil, at)
}

// settle ends what is over of a key, and sets its timer anew.
func (d *detection[K, V]) settle(key K, now int64) error {
	c, err := d.store.Cell(rowKey[K]{kind: keyRow, key: key})
	if err != nil || !c.OK {
		return err
	}
	if err := d.goOn(key, c, now, nil); err != nil {
		return err
	}
	return d.send(key, nil)
}

// scan calls fn for the rows of a kind, the earliest first, until it answers false.
func (d *detection[K, V]) scan(kind byte, fn func(at rowKey[K]) bool) error {
	sc := d.store.Range(
		opt.Some(rowKey[K]{kind: kind, at: math.MaxInt64, number: math.MaxInt64, bare: true}),
		opt.Some(rowKey[K]{kind: kind + 1, at: math.MaxInt64, number: math.MaxInt64, bare: true}), state.Backward)
	defer sc.Close() //nolint:errcheck // Err has told
	for sc.Next() {
		if at := sc.Key(); at.kind == kind && !fn(at) {
			break
		}
	}
	return sc.Err()
}

// loadPresent counts the keys with partial matches that are in the store. Where there are too many, or some
// cannot be read, which is told when their events come, each event has a look into the store.
func (d *detection[K, V]) loadPresent() {
	err := d.scan(keyRow, func(at rowKey[K]) bool {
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
