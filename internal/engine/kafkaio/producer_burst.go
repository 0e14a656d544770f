// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"github.com/millrace/millrace/internal/engine/kafkaio/accumulator"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
)

// A burst is the state of a [batchProducer] between BeginBurst and EndBurst. Only the appending goroutine uses it. That
// goroutine borrows the producer's credit and the batches that it has appended to, so that further records need no
// lock.
type burst struct {
	on     bool
	taken  int64 // the borrowed credit; the window does not yet count the spent part
	credit int64 // the unspent part of taken
}

// BeginBurst implements [BurstProducer].
func (l *batchProducer) BeginBurst() { l.burst.on = true }

// EndBurst implements [BurstProducer].
func (l *batchProducer) EndBurst() {
	if l.burst.on {
		l.burst.on = false
		l.reclaim()
	}
}

// InBursts returns the fast path for appending to d, which bypasses the [Producer] interface. The fast path takes a
// record of at most most bytes if the current burst has borrowed its batch. It passes all other records to other, which
// must call [Producer.Append]. A destination has one fast path, so a later call replaces the earlier one.
//
// InBursts must not be inlined, because the calls in its closure would then not be inlined.
//
//go:noinline
func (d *Dest) InBursts(most int, other plan.Output) plan.Output {
	d.most, d.other = most, other
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		l, size := d.producer, RecordBytes(key, value, headers)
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
		if d.streak.length < minStreak || i != d.streak.index || q == nil {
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

// A streak counts the consecutive records of a destination that went to the same queue, as all do if their keys stay in
// the input's partition. During a long streak, branch prediction lets the CPU write to that queue's batch while it is
// still hashing the key.
type streak struct {
	queue  *accumulator.PartitionQueue
	index  int32 // in Dest.queues
	length int32
}

// minStreak is long enough that keys in random order rarely reach it. Each end of a streak costs a mispredicted branch.
const minStreak = 16

// seek returns a queue of d by its index, or nil, and updates the streak.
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

// returnCredit returns the borrowed credit to the producer. l.mu must be held.
func (l *batchProducer) returnCredit() {
	l.credit += l.burst.credit
	l.window.Add(l.burst.taken - l.burst.credit)
	l.burst.taken, l.burst.credit = 0, 0
}

// reclaim returns the borrowed batches and credit, so that the batches can be sent, or dropped if the producer has
// failed in the meantime.
func (l *batchProducer) reclaim() {
	l.mu.Lock()
	l.returnCredit()
	overdue := l.acc.Reclaim()
	if l.err != nil {
		l.dropAndUnlock()
		return
	}
	l.mu.Unlock()
	if overdue {
		l.wakeSender()
	}
}
