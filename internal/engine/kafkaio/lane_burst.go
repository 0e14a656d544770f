// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"github.com/millrace/millrace/internal/engine/kafkaio/accumulator"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
)

// A burst is the state of a [batchLane] between BeginBurst and EndBurst. It belongs to the goroutine that appends.
// That borrows the batches that it has appended to, and the lane's credit, so that further records need no lock.
type burst struct {
	on     bool
	taken  int64 // the borrowed credit; the window does not count what is spent of it yet
	credit int64 // left of it
}

// BeginBurst implements [BurstLane].
func (l *batchLane) BeginBurst() { l.burst.on = true }

// EndBurst implements [BurstLane].
func (l *batchLane) EndBurst() {
	if l.burst.on {
		l.burst.on = false
		l.reclaim()
	}
}

// InBursts returns the short way of most records, past the lane's interface. It takes a record of at most most bytes if a
// burst of the destination's lane has borrowed its batch, and leaves any other to other, which calls [Lane.Append].
// A destination has one such way: a later call replaces it.
//
// If it were inlined, the calls in its closure would not be.
//
//go:noinline
func (d *Dest) InBursts(most int, other plan.Output) plan.Output {
	d.most, d.other = most, other
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		l, size := d.lane, RecordBytes(key, value, headers)
		if l == nil || size > d.most || l.burst.credit < int64(size) || l.failed.Load() {
			return d.other(key, value, timestamp, headers)
		}
		i := d.sticky
		switch {
		case d.leaders == nil:
			if i = 0; d.Num == AnyPartition {
				i = -1
			}
		case key != nil:
			i = d.modulus.of(partitioning.Murmur2Hash(d.hashed(key)))
		}
		q := d.streak.queue
		if d.streak.length < leastStreak || i != d.streak.index || q == nil {
			q = d.seek(i)
		}
		b := q.Lent(size)
		if b == nil {
			return d.other(key, value, timestamp, headers)
		}
		if last, _ := b.Dest().(*Dest); last != d {
			b.SetDest(d)
		}
		l.burst.credit -= int64(size)
		b.Builder().Add(key, value, timestamp, headers)
		return nil
	}
}

// A streak is the last records of a destination that have gone to one queue, as all do whose keys stay in their partition.
// During a long one, the processor writes to that queue's batch while it still hashes the key.
type streak struct {
	queue  *accumulator.PartitionQueue
	index  int32 // in Dest.queues
	length int32
}

// leastStreak is so long that keys in random order hardly reach it: each end of a streak is a mispredicted branch.
const leastStreak = 16

// seek returns a queue of d by its index, or nil, and notes it in the streak.
func (d *Dest) seek(i int32) (q *accumulator.PartitionQueue) {
	length := d.streak.length + 1
	if i != d.streak.index {
		length = 0
	}
	if uint(i) < uint(len(d.queues)) {
		q = d.queues[i]
	}
	d.streak = streak{q, i, length}
	return q
}

// returnCredit returns the borrowed credit to the lane. l.mu is held.
func (l *batchLane) returnCredit() {
	l.credit += l.burst.credit
	l.window.Add(l.burst.taken - l.burst.credit)
	l.burst.taken, l.burst.credit = 0, 0
}

// reclaim returns all that is borrowed, so that it can be sent, or dropped if the lane has failed meanwhile.
func (l *batchLane) reclaim() {
	l.mu.Lock()
	l.returnCredit()
	overdue := l.box.Reclaim()
	if l.err != nil {
		l.dropAndUnlock()
		return
	}
	l.mu.Unlock()
	if overdue {
		l.poke()
	}
}
