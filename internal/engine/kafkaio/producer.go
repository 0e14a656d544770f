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

// creditBytes is how much a producer reserves at a time from the budget: the limit on unacknowledged bytes that all
// producers share. The bytes that it has reserved and not used yet are its credit.
const creditBytes = 64 << 10

// batchProducer is a [Producer] that encodes records directly into the batches that are sent. Each one is a separate
// idempotent producer (KIP-98). After its first failure it sends nothing more, so no batch can arrive after a missing
// one. An [accumulator.Accumulator] decides what to send, and a sender goroutine sends it (sender.go).
type batchProducer struct {
	k      *Kafka
	wake   chan struct{} // capacity 1: wakes the sender
	ctx    context.Context
	cancel context.CancelFunc

	acks  *accumulator.AckGroup // the records since the last call of Barrier; used only by the appending goroutine
	txn   *transactions         // nil: not transactional
	burst burst

	client     *kgo.Client    // set before the first request
	compressor kgo.Compressor // nil: none

	failed atomic.Bool
	mu     sync.Mutex
	err    error // the first failure
	credit int64 // in bytes: see creditBytes
	acc    *accumulator.Accumulator
	window accumulator.Window
	waiter chan struct{} // the wake channel passed to Full, or nil
	asleep time.Time     // when the sender wakes up by itself; zero: never

	identity batch.Producer // changes under mu with each transaction
}

// openBatchProducer creates and starts a producer.
func (k *Kafka) openBatchProducer() *batchProducer {
	l := k.newBatchProducer(k.send.linger)
	k.open(l)
	return l
}

func (k *Kafka) newBatchProducer(linger time.Duration) *batchProducer {
	l := &batchProducer{k: k, wake: make(chan struct{}, 1), acks: accumulator.NewAckGroup(), acc: accumulator.New(linger), compressor: k.send.compressor}
	l.ctx, l.cancel = context.WithCancel(k.ctx)
	return l
}

// Compress makes a producer use a codec other than the configured one. It must be called before the first Append. It
// has no effect if franz-go builds the batches: see [Config].ByRecord.
func Compress(producer Producer, codec kgo.CompressionCodec) (err error) {
	if l, ok := producer.(*batchProducer); ok {
		l.compressor, err = kgo.DefaultCompressor(codec)
	}
	return err
}

// open starts a producer's sender goroutine.
func (k *Kafka) open(l *batchProducer) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		l.Close()
		return
	}
	k.producers.Go(l.run)
}

// usualFraming is the typical size of a record in a batch, excluding key and value.
const usualFraming = 10

// Append implements [Producer]. Between BeginBurst and EndBurst it also borrows the record's batch from the
// accumulator, so that [Dest.InBursts] can add further records without a lock.
func (l *batchProducer) Append(d *Dest, key, value []byte, timestamp int64, headers []plan.Header) error {
	if l.failed.Load() {
		return l.failure()
	}
	size := RecordBytes(key, value, headers)
	if d.producer != l {
		d.setProducer(l)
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
		if err := l.takeCredit(int64(size)); err != nil {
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
		l.acc.Amend(q, l.acks, d, size, key, value, timestamp, headers)
		l.mu.Unlock()
		l.wakeSender()
		return nil
	}
	fits, poke := q.HasRoom(size), false
	if !fits {
		due, full := l.acc.Begin(q, l.acks, time.Now(), int64(d.Following)*int64(len(key)+len(value)+usualFraming))
		poke = !q.InFlight() && (l.asleep.IsZero() || due.Before(l.asleep) || full)
	}
	q.Add(d, size, key, value, timestamp, headers)
	if l.burst.on {
		l.acc.Lend(q)
		l.burst.taken, l.burst.credit, l.credit = l.credit, l.credit, 0
	}
	l.mu.Unlock()
	if !fits && d.Num == AnyPartition {
		d.setLeaders(l.k.lead.of(d.Topic)) // the topic may have gained partitions
	}
	if poke {
		l.wakeSender()
	}
	return nil
}

// partition returns the partition for a record of at most size bytes. l.mu must be held.
func (l *batchProducer) partition(d *Dest, key []byte, size int) int32 {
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
	for range n { // KIP-480: each batch goes to a random partition that has a leader
		if d.sticky = rand.Int32N(n); d.leaders.Partitions[d.sticky].Node >= 0 {
			break
		}
	}
	return d.sticky
}

// describe looks up the partitions of a destination's topic. It retries for a while if the brokers do not know the
// topic, which may be new.
func (l *batchProducer) describe(d *Dest) error {
	for try := 1; ; try++ {
		leaders, err := l.k.lead.ask(l.ctx, d.Topic, nil, !l.k.cfg.NoAutoCreate)
		switch {
		case l.ctx.Err() != nil:
			return ErrClosed
		case err == nil && len(leaders.Partitions) > 0:
			d.setLeaders(leaders)
			return nil
		case err != nil && !kerr.IsRetriable(err), UnknownTopic(err) && try > l.k.send.unknown:
			return err
		}
		if wait(l.ctx, try) != nil {
			return ErrClosed
		}
	}
}

// UnknownTopic reports whether err means that a broker does not know a topic.
func UnknownTopic(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID)
}

// queue returns a destination's queue for a partition. l.mu must be held.
func (l *batchProducer) queue(d *Dest, num int32) *accumulator.PartitionQueue {
	i := 0
	if d.Num == AnyPartition {
		i = int(num)
	}
	for len(d.queues) <= i {
		d.queues = append(d.queues, nil)
	}
	if d.queues[i] == nil {
		d.queues[i] = l.acc.Queue(Partition{Topic: d.Topic, Num: num}, int(l.k.send.limit(d.Topic)))
	}
	return d.queues[i]
}

// takeCredit reserves more of the shared budget. If it has to wait, the producer stops lingering until the wait ends.
func (l *batchProducer) takeCredit(size int64) error {
	l.releaseCredit()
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
	if l.err != nil { // failed while waiting
		l.credit = 0
		l.k.budget.give(n)
	}
	return l.err
}

// hurry sets whether batches are sent before they are full or due.
func (l *batchProducer) hurry(on bool) {
	l.mu.Lock()
	l.acc.Hurry = on
	l.mu.Unlock()
	if on {
		l.wakeSender()
	}
}

// releaseCredit returns the unused credit to the shared budget.
func (l *batchProducer) releaseCredit() {
	l.mu.Lock()
	n := l.credit
	l.credit = 0
	l.mu.Unlock()
	l.k.budget.give(n)
}

// Full implements [PacedProducer].
func (l *batchProducer) Full(wake chan struct{}) bool {
	l.mu.Lock()
	full := l.err == nil && l.window.Full()
	if full {
		l.waiter = wake
	}
	due := full && l.acc.EndLinger(time.Now()) // the batches stay open: small ones would take a round trip each
	l.mu.Unlock()
	if due {
		l.wakeSender()
	}
	return full
}

// Idle implements [PacedProducer]. It does nothing in a transaction. Sending early would not make the records visible
// sooner, and the commit would have to wait for one more request.
func (l *batchProducer) Idle(now time.Time) {
	if l.txn != nil {
		return
	}
	l.mu.Lock()
	due := l.acc.Idle(now)
	l.mu.Unlock()
	if due {
		l.wakeSender()
	}
}

// Barrier implements [Producer].
func (l *batchProducer) Barrier(done func(error)) {
	l.releaseCredit()
	l.mu.Lock()
	some := l.acc.SealAll()
	l.mu.Unlock()
	if some {
		l.wakeSender()
	}
	l.acks = l.acks.End(func() { done(l.failure()) })
}

// Close implements [Producer].
func (l *batchProducer) Close() {
	_ = l.fail(ErrClosed)
	l.cancel()
}

// fail fails the producer and drops all batches that are not in flight. It returns the producer's first error.
func (l *batchProducer) fail(err error) error {
	l.mu.Lock()
	if l.err != nil {
		defer l.mu.Unlock()
		return l.err
	}
	l.err = err
	l.failed.Store(true)
	if l.txn != nil && ProducerFenced(err) {
		l.k.session().invalidate()
	}
	l.dropAndUnlock()
	return err
}

// dropAndUnlock drops the batches and the credit of a failed producer. l.mu must be held.
func (l *batchProducer) dropAndUnlock() {
	gone := l.acc.Drop()
	l.mu.Unlock()
	l.releaseCredit()
	l.release(gone)
	l.wakeSender()
}

// release frees batches that were acknowledged or dropped.
func (l *batchProducer) release(gone []*accumulator.Batch) {
	for _, b := range gone {
		cost, f := b.Cost, b.Acks
		l.mu.Lock()
		if l.err == nil { // after a failure the client may still be reading their bytes
			l.acc.Recycle(b)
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

func (l *batchProducer) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

func (l *batchProducer) wakeSender() { signal(l.wake) }
