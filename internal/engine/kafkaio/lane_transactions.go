// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/accumulator"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// transactions are what a [batchLane] has to be a [TransactionalProducer].
type transactions struct {
	id        string
	timeout   time.Duration // that is asked for
	beginning chan struct{} // capacity 1: holds one while a producer id is asked for
	begun     chan struct{} // closed when there is one
	client    *txnClient    // set before begun is closed

	other    *accumulator.Flight // of what Amend appends; of Append while Amend runs
	amending bool

	// Guarded by batchLane.mu.
	wrote bool               // something was sent in the open transaction
	added map[Partition]bool // that the open transaction has, if the client has to announce them
}

// TransactionalProducer implements [Cluster].
func (k *Kafka) TransactionalProducer(id string) TransactionalProducer {
	l := k.newLane()
	l.txn = &transactions{
		id: id, timeout: k.cfg.TransactionTimeout,
		beginning: make(chan struct{}, 1), begun: make(chan struct{}), other: accumulator.NewFlight(), added: map[Partition]bool{},
	}
	k.open(l)
	return l
}

// Lengthen implements [TransactionalProducer].
func (l *batchLane) Lengthen(timeout time.Duration) { l.txn.timeout = max(l.txn.timeout, timeout) }

// Begin implements [TransactionalProducer].
func (l *batchLane) Begin(ctx context.Context) error {
	ctx, cancel := l.within(ctx)
	defer cancel()
	t := l.txn
	select {
	case t.beginning <- struct{}{}:
		defer func() { <-t.beginning }()
	case <-ctx.Done():
		return l.cause(context.Cause(ctx))
	}
	if err := l.failure(); err != nil || t.client != nil {
		return err
	}
	producer, err := l.k.initTransactions(ctx, t.id, t.timeout)
	for errors.Is(err, kerr.InvalidTransactionTimeout) && t.timeout > l.k.cfg.TransactionTimeout {
		l.k.cfg.Log.Warn("the brokers' transaction.max.timeout.ms is below the time that transactions ask for", "timeout", t.timeout)
		t.timeout = max(t.timeout/2, l.k.cfg.TransactionTimeout)
		producer, err = l.k.initTransactions(ctx, t.id, t.timeout)
	}
	if err != nil {
		return l.cause(err)
	}
	t.client = l.k.txn.Load()
	l.mu.Lock()
	l.producer = producer
	l.mu.Unlock()
	close(t.begun)
	return nil
}

// within returns a context that ends with the lane as well.
func (l *batchLane) within(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.ctx, func() { cancel(ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// Cut implements [TransactionalProducer].
func (l *batchLane) Cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.box.Cut()
}

// Amend implements [TransactionalProducer].
func (l *batchLane) Amend(fn func()) {
	t := l.txn
	swap := func(amending bool) {
		t.amending = amending
		l.flight, t.other = t.other, l.flight
	}
	swap(true)
	defer swap(false)
	fn()
}

// Commit implements [TransactionalProducer].
func (l *batchLane) Commit(ctx context.Context, m Member, offsets map[Partition]Position) error {
	if err := l.Begin(ctx); err != nil { // offsets alone have not waited for it
		return l.fail(err)
	}
	ctx, cancel := l.within(ctx)
	defer cancel()
	l.mu.Lock()
	err, producer, wrote := l.err, l.producer, l.txn.wrote
	l.mu.Unlock()
	if err != nil {
		return err
	}
	next := producer
	if len(offsets) > 0 {
		err = m.(*member).commitWithin(ctx, l.txn, producer, offsets)
	}
	if err == nil && (wrote || len(offsets) > 0) {
		stop := l.k.logIfSlow(l.txn.id, "its coordinator to commit it")
		next, err = l.txn.end(ctx, producer)
		stop()
	}
	if err != nil {
		return l.fail(l.cause(fmt.Errorf("commit a transaction: %w", clientconfig.Needs("WRITE", err))))
	}
	l.mu.Lock()
	l.producer, l.txn.wrote = next, false
	clear(l.txn.added)
	l.box.Release(next != producer)
	l.mu.Unlock()
	l.poke()
	return nil
}

// end commits the open transaction, and returns the producer for the next one. It asks until the outcome is known.
func (t *transactions) end(ctx context.Context, p batch.Producer) (batch.Producer, error) {
	for try := 1; ; try++ {
		req := kmsg.NewPtrEndTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = t.id, p.ID, p.Epoch, true
		resp, err := req.RequestWith(ctx, asker{t.client.kafka})
		if err != nil {
			return p, err
		}
		err = kerr.ErrorForCode(resp.ErrorCode)
		if err == nil {
			if !t.client.announces && resp.ProducerID >= 0 {
				p.ID, p.Epoch = resp.ProducerID, resp.ProducerEpoch
			}
			return p, nil
		}
		if !retryTxn(ctx, err, try) {
			return p, err
		}
	}
}

// announce adds the partitions of a request to the open transaction, if the cluster has to be told of them.
func (l *batchLane) announce(r *accumulator.Request, p batch.Producer) error {
	if !l.txn.client.announces {
		return nil
	}
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = l.txn.id, p.ID, p.Epoch
	fresh := map[Partition]struct{}{}
	l.mu.Lock()
	for _, b := range r.Batches {
		if !l.txn.added[b.Partition()] {
			fresh[b.Partition()] = struct{}{}
		}
	}
	l.mu.Unlock()
	for topic, parts := range byTopic(fresh) {
		t := kmsg.NewAddPartitionsToTxnRequestTopic()
		t.Topic = topic
		for _, p := range parts {
			t.Partitions = append(t.Partitions, p.Num)
		}
		req.Topics = append(req.Topics, t)
	}
	for try := 1; len(fresh) > 0; try++ {
		err := l.add(req)
		if err == nil {
			break
		}
		if !retryTxn(l.ctx, err, try) {
			return fmt.Errorf("add partitions to a transaction: %w", err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := range fresh {
		l.txn.added[p] = true
	}
	return nil
}

// add sends a request that adds partitions. The error is the first of any partition.
func (l *batchLane) add(req *kmsg.AddPartitionsToTxnRequest) error {
	resp, err := req.RequestWith(l.ctx, asker{l.txn.client.kafka})
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil && !errors.Is(err, kerr.OperationNotAttempted) {
				return fmt.Errorf("%s-%d: %w", t.Topic, p.Partition, clientconfig.Needs("WRITE", err))
			}
		}
	}
	return nil
}

// ProducerFenced reports whether another producer has taken the transactional id: the coordinator does so when a transaction has
// lasted too long, and so does an instance that takes this one's tasks over.
func ProducerFenced(err error) bool {
	return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch)
}
