// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio/accumulator"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/plan"
)

// creditBytes is how much of the link's budget a lane takes at a time.
const creditBytes = 64 << 10

// batchLane is a [Lane] that encodes records into the batches that are sent. It is an idempotent producer (KIP-98) of
// its own. After its first failure it sends nothing more, so no batch can arrive after one that is missing. An
// [accumulator.Outbox] decides what is sent, and a goroutine sends it (sender.go).
type batchLane struct {
	k      *Kafka
	wake   chan struct{} // capacity 1: wakes the sender
	ctx    context.Context
	cancel context.CancelFunc

	flight *accumulator.Flight // of what is appended now; belongs to the goroutine that appends
	txn    *transactions       // nil: there are none
	burst  burst

	client     *kgo.Client    // that it produces with; set before the first request
	compressor kgo.Compressor // nil: none

	failed atomic.Bool
	mu     sync.Mutex
	err    error // the first failure
	credit int64 // taken from the link's budget and not used yet
	box    *accumulator.Accumulator
	window accumulator.Window
	waiter chan struct{} // of Full, nil: none
	asleep time.Time     // when the sender looks again by itself, zero: never

	producer batch.Producer // changes under mu with each transaction
}

// batchLane opens a lane.
func (k *Kafka) batchLane() *batchLane {
	l := k.newLane()
	k.open(l)
	return l
}

func (k *Kafka) newLane() *batchLane {
	l := &batchLane{k: k, wake: make(chan struct{}, 1), flight: accumulator.NewFlight(), box: accumulator.New(k.wire.linger), compressor: k.wire.compressor}
	l.ctx, l.cancel = context.WithCancel(k.ctx)
	return l
}

// Compress has a lane use another codec than its link's. It is called before the first Append. A lane that sends the
// client's own records keeps the link's.
func Compress(lane Producer, codec kgo.CompressionCodec) (err error) {
	if l, ok := lane.(*batchLane); ok {
		l.compressor, err = kgo.DefaultCompressor(codec)
	}
	return err
}

// open begins a lane's sending.
func (k *Kafka) open(l *batchLane) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		l.Close()
		return
	}
	k.lanes.Go(l.run)
}

// usualFraming is the bytes of a record in a batch beside its key and value.
const usualFraming = 10

// Append implements [Lane]. In a burst it borrows the record's batch for [Dest.InBursts].
func (l *batchLane) Append(d *Dest, key, value []byte, timestamp int64, headers []plan.Header) error {
	if l.failed.Load() {
		return l.failure()
	}
	size := RecordBytes(key, value, headers)
	if d.lane != l {
		d.setLane(l)
	}
	if d.Num == AnyPartition && d.leaders == nil {
		l.reclaim()
		if err := l.describe(d); err != nil {
			return l.fail(fmt.Errorf("produce to %s: %w", d.Topic, clientconfig.Needs("WRITE", err)))
		}
	}
	l.mu.Lock()
	l.returnCredit()
	if l.credit < int64(size) {
		l.mu.Unlock()
		if err := l.fund(int64(size)); err != nil {
			return l.fail(err)
		}
		l.mu.Lock()
	}
	if l.err != nil {
		defer l.mu.Unlock()
		return l.err
	}
	l.credit -= int64(size)
	l.window.Add(int64(size))
	q := l.queue(d, l.partition(d, key, size))
	if l.txn != nil && l.txn.amending {
		l.box.Amend(q, l.flight, d, size, key, value, timestamp, headers)
		l.mu.Unlock()
		l.poke()
		return nil
	}
	fits, poke := q.HasRoom(size), false
	if !fits {
		due, full := l.box.Begin(q, l.flight, time.Now(), int64(d.Following)*int64(len(key)+len(value)+usualFraming))
		poke = !q.UnderWay() && (l.asleep.IsZero() || due.Before(l.asleep) || full)
	}
	q.Add(d, size, key, value, timestamp, headers)
	if l.burst.on {
		l.box.Lend(q)
		l.burst.taken, l.burst.credit, l.credit = l.credit, l.credit, 0
	}
	l.mu.Unlock()
	if !fits && d.Num == AnyPartition {
		d.setLeaders(l.k.lead.of(d.Topic)) // it may have more partitions
	}
	if poke {
		l.poke()
	}
	return nil
}

// partition returns the partition for a record of at most size bytes. l.mu is held.
func (l *batchLane) partition(d *Dest, key []byte, size int) int32 {
	if d.Num != AnyPartition {
		return d.Num
	}
	n := int32(len(d.leaders.Partitions))
	switch {
	case key != nil:
		return d.PartitionOf(key, n)
	case d.sticky < n && l.queue(d, d.sticky).HasRoom(size):
		return d.sticky
	}
	for range n { // KIP-480: another one for each batch, of those that have a leader
		if d.sticky = rand.Int32N(n); d.leaders.Partitions[d.sticky].Node >= 0 {
			break
		}
	}
	return d.sticky
}

// describe looks up the partitions of a destination's topic. It retries for a while if the brokers do not know the
// topic, which may be new.
func (l *batchLane) describe(d *Dest) error {
	for try := 1; ; try++ {
		leaders, err := l.k.lead.ask(l.ctx, d.Topic, nil, !l.k.cfg.NoAutoCreate)
		switch {
		case l.ctx.Err() != nil:
			return ErrClosed
		case err == nil && len(leaders.Partitions) > 0:
			d.setLeaders(leaders)
			return nil
		case err != nil && !kerr.IsRetriable(err), UnknownTopic(err) && try > l.k.wire.unknown:
			return err
		}
		if wait(l.ctx, try) != nil {
			return ErrClosed
		}
	}
}

// UnknownTopic reports whether a broker has answered that it does not know a topic.
func UnknownTopic(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID)
}

// queue returns a destination's queue for a partition. l.mu is held.
func (l *batchLane) queue(d *Dest, num int32) *accumulator.PartitionQueue {
	i := 0
	if d.Num == AnyPartition {
		i = int(num)
	}
	for len(d.queues) <= i {
		d.queues = append(d.queues, nil)
	}
	if d.queues[i] == nil {
		d.queues[i] = l.box.Queue(Partition{Topic: d.Topic, Num: num}, int(l.k.wire.limit(d.Topic)))
	}
	return d.queues[i]
}

// fund takes more of the link's budget. While it waits, batches are sent before they are full or due.
func (l *batchLane) fund(size int64) error {
	l.refund()
	n := max(size, creditBytes)
	if !l.k.budget.try(n) {
		l.reclaim()
		l.hurry(true)
		err := l.k.budget.take(n, l.ctx.Done())
		l.hurry(false)
		if err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.credit = n
	if l.err != nil { // while waiting
		l.credit = 0
		l.k.budget.give(n)
	}
	return l.err
}

// hurry sets whether batches are sent before they are full or due.
func (l *batchLane) hurry(on bool) {
	l.mu.Lock()
	l.box.Hurry = on
	l.mu.Unlock()
	if on {
		l.poke()
	}
}

// refund gives the unused credit back to the link's budget.
func (l *batchLane) refund() {
	l.mu.Lock()
	n := l.credit
	l.credit = 0
	l.mu.Unlock()
	l.k.budget.give(n)
}

// Full implements [PacedLane].
func (l *batchLane) Full(wake chan struct{}) bool {
	l.mu.Lock()
	full := l.err == nil && l.window.Full()
	if full {
		l.waiter = wake
	}
	due := full && l.box.EndLinger(time.Now()) // sealed batches of a few records would take a round trip each
	l.mu.Unlock()
	if due {
		l.poke()
	}
	return full
}

// Idle implements [PacedLane]. A transaction gains nothing by it: its records count from its commit on, which would
// have to wait for one more request.
func (l *batchLane) Idle(now time.Time) {
	if l.txn != nil {
		return
	}
	l.mu.Lock()
	due := l.box.Idle(now)
	l.mu.Unlock()
	if due {
		l.poke()
	}
}

// Barrier implements [Lane].
func (l *batchLane) Barrier(done func(error)) {
	l.refund()
	l.mu.Lock()
	some := l.box.SealAll()
	l.mu.Unlock()
	if some {
		l.poke()
	}
	l.flight = l.flight.End(func() { done(l.failure()) })
}

// Close implements [Lane].
func (l *batchLane) Close() {
	_ = l.fail(ErrClosed)
	l.cancel()
}

// fail ends the lane and drops all batches that are not under way. It returns the lane's first error.
func (l *batchLane) fail(err error) error {
	l.mu.Lock()
	if l.err != nil {
		defer l.mu.Unlock()
		return l.err
	}
	l.err = err
	l.failed.Store(true)
	if l.txn != nil && ProducerFenced(err) {
		l.k.session().doubt()
	}
	l.dropAndUnlock()
	return err
}

// dropAndUnlock drops the batches and the credit of a lane that has failed. l.mu is held at the call.
func (l *batchLane) dropAndUnlock() {
	gone := l.box.Drop()
	l.mu.Unlock()
	l.refund()
	l.release(gone)
	l.poke()
}

// release ends batches that were acknowledged or dropped.
func (l *batchLane) release(gone []*accumulator.Batch) {
	for _, b := range gone {
		cost, f := b.Cost, b.Flight
		l.mu.Lock()
		if l.err == nil { // else the client may still read their bytes
			l.box.Recycle(b)
		}
		l.window.Remove(time.Now(), cost)
		waiter := l.waiter
		l.waiter = nil
		l.mu.Unlock()
		signal(waiter)
		l.k.budget.give(cost)
		f.Done()
	}
}

func (l *batchLane) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

func (l *batchLane) poke() { signal(l.wake) }
