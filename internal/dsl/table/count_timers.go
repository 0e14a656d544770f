// SPDX-License-Identifier: Apache-2.0

package table

import (
	"errors"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// If count windows have a timeout, each key has one timer. The timer fires no later than the timeout of the key's
// oldest open window. If the key has no open window, the timer fires by the timeout of the newest window, and deletes
// the key's state. A window that fills up does not move the timer; settle does so when the timer fires.

// expire completes the timed-out windows of all keys, in timer order.
func (c *countAggregation[K, A]) expire(now int64) error {
	for {
		timer, ok, err := c.timers.Take(now)
		if err != nil {
			return err
		}
		if !ok {
			c.clock.Due = c.timers.Next()
			return nil
		}
		if timer.Stored {
			if err := c.store.Delete(countKey[K]{kind: countTimer, at: timer.At, key: timer.Row}, now); err != nil {
				return err
			}
		}
		if err := c.settle(timer.Row, now); err != nil || c.chunks.EndsAfter(1) {
			return err
		}
	}
}

// settle completes the timed-out windows of a key. It then sets the key's timer again, or deletes the key's state.
func (c *countAggregation[K, A]) settle(key K, now int64) error {
	c.changes = c.changes[:0] // left from the previous record
	head, _, ok, err := c.store.Get(countKey[K]{kind: countHead, key: key})
	if err != nil || !ok {
		return err
	}
	end := head.start + c.orAfter // the timeout of the newest window
	for begun := (head.count + c.every - 1) / c.every; head.oldest < begun; head.oldest++ {
		number, _ := c.span(head.oldest, head.count)
		first, err := c.piece(key, number)
		if err != nil {
			return err
		}
		if first.Start+c.orAfter > now {
			end = first.Start + c.orAfter
			break
		}
		if c.emit != window.OnUpdate {
			w := window.CountKey[K]{Key: key, Start: first.Start, Index: head.oldest}
			if err := c.finish(processor.Record[window.CountKey[K], int64]{Key: w, Value: head.count}); err != nil {
				return err
			}
		}
		if err := c.drop(key, head.oldest, now); err != nil {
			return err
		}
	}
	return c.putHead(key, head, end, now)
}

// finished emits the result of a timed-out window. The value of r is the key's record count.
func (c *countAggregation[K, A]) finished(r processor.Record[window.CountKey[K], int64]) error {
	result, err := c.result(r.Key.Key, r.Key.Index, r.Value)
	if err != nil || !result.Value.OK {
		return err
	}
	return c.next(processor.Record[window.CountKey[K], flow.Change[A]]{
		Key: r.Key, Value: flow.Change[A]{New: result.Value}, Timestamp: result.Timestamp,
	})
}

// putHead stores the head, the row with a key's counters, and sets the key's timer to the time end. If that time has
// passed, it deletes the head instead.
func (c *countAggregation[K, A]) putHead(key K, head countRow[A], end, now int64) error {
	place := countKey[K]{kind: countHead, key: key}
	if end <= now {
		return errors.Join(c.forgetMerged(key), c.store.Delete(place, now))
	}
	head.timer = end
	c.setTimer(key, end)
	return c.store.Put(place, head, now)
}

func (c *countAggregation[K, A]) setTimer(key K, at int64) {
	c.timers.Add(at, 0, key)
	c.clock.Before(at)
}

// saveTimer writes a timer to the store.
func (c *countAggregation[K, A]) saveTimer(at, _ int64, key K) error {
	return c.store.Put(countKey[K]{kind: countTimer, at: at, key: key}, countRow[A]{timer: at}, c.clock.Now)
}

// countTimerKey returns the store key of a timer. With a nil key it returns a scan bound.
func countTimerKey[K any](at int64, key *K) countKey[K] {
	if key == nil {
		return countKey[K]{kind: countTimer, at: at, bare: true}
	}
	return countKey[K]{kind: countTimer, at: at, key: *key}
}
