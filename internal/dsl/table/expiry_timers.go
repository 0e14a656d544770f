// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/dsl/timers"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// keyTimers holds one timer per encoded key. A timer is two store rows, with its time as the value and these keys:
//
//	0 | time, uint64 | key   finds the earliest timers
//	1 | key                  finds the timer of a key; a row of the first kind with another time is stale
type keyTimers struct {
	store *statestore.KeyValueStore[[]byte, int64]
	queue *timers.Queue[[]byte]
	row   []byte // a key of the store; reused
}

const (
	timersByTime byte = iota
	timersByKey
	timerKeyAt = 1 + 8
)

// addKeyTimers registers the store of the timers. suffix is the number of window bytes at the end of an encoded key.
func addKeyTimers(t *processor.Topology, name string, suffix int) *plan.Store {
	def := addKeyValueStore(t, name, statestore.CodecOf(rawBytes), statestore.CodecOf(serde.Int64))
	def.Rows, def.Java = plan.Rows{Format: plan.ExpiryRows, Suffix: suffix}, plan.Java{}
	def.Prefetchers = func(open statestore.Core) []statestore.Prefetcher {
		return []statestore.Prefetcher{statestore.KeyValueCoreOf(open).PrefetcherOf([]byte{timersByKey}, nil)}
	}
	return def
}

// openKeyTimers wraps the store that addKeyTimers has registered. The prefetcher receives the keys that are due soon.
func openKeyTimers(open statestore.Core, rows statestore.Prefetcher) *keyTimers {
	t := &keyTimers{store: statestore.Typed[*statestore.KeyValueStore[[]byte, int64]](open)}
	t.store.ExpectChurn()
	t.queue = timers.NewKeyQueue(t.scan, nil, func(dst, key []byte) ([]byte, error) { return append(dst, key...), nil }, rows)
	return t
}

func (t *keyTimers) byTime(key []byte, at int64) []byte {
	t.row = append(binary.BigEndian.AppendUint64(append(t.row[:0], timersByTime), uint64(at)), key...)
	return t.row
}

func (t *keyTimers) byKey(key []byte) []byte {
	t.row = append(append(t.row[:0], timersByKey), key...)
	return t.row
}

// set sets the timer of key, unless the key has a timer at the same or an earlier time.
func (t *keyTimers) set(key []byte, at int64) error {
	c, err := t.store.Cell(t.byKey(key))
	if err != nil || c.OK && c.Value <= at {
		return err
	}
	t.store.Set(c, at, at)
	return t.enqueue(key, at)
}

// repair is like set, for a timer that may have lost one of its two rows.
func (t *keyTimers) repair(key []byte, at int64) error {
	was, _, ok, err := t.store.Get(t.byKey(key))
	switch {
	case err != nil:
		return err
	case ok && was <= at:
		return t.enqueue(key, was)
	}
	return t.set(key, at)
}

func (t *keyTimers) enqueue(key []byte, at int64) error {
	c, err := t.store.Cell(t.byTime(key, at))
	if err != nil || c.OK {
		return err
	}
	t.store.Set(c, at, at)
	t.queue.Add(at, 0, append([]byte{}, key...))
	return nil
}

// take removes and returns the earliest timer, if it is due by now. It deletes only the row of the first kind, so the
// caller must then call move or remove. The timer may be stale.
func (t *keyTimers) take(now int64) (key []byte, at int64, ok bool, err error) {
	due, ok, err := t.queue.Take(now)
	if err != nil || !ok {
		return nil, 0, false, err
	}
	return due.Row, due.At, true, t.store.Delete(t.byTime(due.Row, due.At), due.At)
}

// move reschedules a taken timer to a later time, unless it is stale.
func (t *keyTimers) move(key []byte, at, to int64) error {
	c, err := t.store.Cell(t.byKey(key))
	if err != nil || !c.OK || c.Value != at {
		return err
	}
	t.store.Set(c, to, to)
	return t.enqueue(key, to)
}

// remove makes all timers of key stale.
func (t *keyTimers) remove(key []byte, at int64) error { return t.store.Delete(t.byKey(key), at) }

func (t *keyTimers) next() int64 { return t.queue.Next() }

func (t *keyTimers) crowded(rows int) int64 { return t.queue.Crowded(rows) }

// scan is the [timers.Scan] of the timers in the store.
func (t *keyTimers) scan(from int64, first *[]byte, fn func(at, number int64, key []byte) bool) error {
	begin := slices.Clone(t.byTime(nil, max(from, 0)))
	if first != nil {
		begin = append(begin, *first...)
	}
	sc := t.store.Range(opt.Some(begin), opt.Some(t.byTime(nil, math.MaxInt64)), statestore.Forward)
	defer sc.Close()
	for sc.Next() {
		if len(sc.Key()) < timerKeyAt {
			return fmt.Errorf("timer of a row that expires: %w", statestore.ErrDamaged)
		}
		if !fn(sc.Value(), 0, slices.Clone(sc.Key()[timerKeyAt:])) {
			break
		}
	}
	return sc.Err()
}
