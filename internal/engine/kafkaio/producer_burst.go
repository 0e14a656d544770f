// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"github.com/millrace/millrace/internal/engine/kafkaio/accumulator"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
)

// A burst is the state of a [batchProducer] between BeginBurst and EndBurst, when one goroutine appends many records
// without locking for each. Only that goroutine uses the burst. The burst borrows the batches that it has appended to.
// It also borrows the producer's credit: the bytes that are reserved from the shared memory budget and not used yet.
type burst struct {
	on     bool
	taken  int64 // the borrowed credit
	credit int64 // the part of the borrowed credit that is not spent yet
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

// InBursts returns the fast path for appending to d, which bypasses the [Producer] interface. The fast path appends a
// record itself if the record's size in bytes does not exceed the argument most, and the current burst has borrowed the
// record's batch. It passes any other record to the function other, which must call [Producer.Append]. A destination
// has one fast path, so a later call of InBursts replaces the earlier one.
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

// A streak counts the consecutive records of a destination that went to the same partition queue. Streaks are long if a
// task writes keys that hash to the partition number that it reads. During a long streak, the fast path guesses that
// the queue is the same again. Branch prediction then lets the CPU write to the batch while it is still hashing the
// key.
type streak struct {
	queue  *accumulator.PartitionQueue
	index  int32 // in Dest.queues
	length int32
}

// minStreak is long enough that keys in random order rarely reach it. Each end of a streak costs a mispredicted branch.
const minStreak = 16

// seek returns d.queues[i], or nil if there is no such queue, and updates the streak.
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

// reclaim ends the burst's loan of batches and credit. The batches can then be sent, or are dropped if the producer has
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
