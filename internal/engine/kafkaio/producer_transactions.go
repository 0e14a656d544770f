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

// transactions is the state that makes a [batchProducer] a [TransactionalProducer].
type transactions struct {
	id        string
	timeout   time.Duration // the transaction timeout to request
	beginning chan struct{} // capacity 1: a lock that is held while a producer id is requested
	begun     chan struct{} // closed once the producer has an id
	client    *txnClient    // set before begun is closed

	other    *accumulator.AckGroup // counts the records of Amend; swapped with batchProducer.acks while Amend runs
	amending bool

	// Guarded by batchProducer.mu.
	wrote bool               // something was sent in the open transaction
	added map[Partition]bool // partitions added to the open transaction, if client.announces is set
}

// TransactionalProducer implements [Cluster].
func (k *Kafka) TransactionalProducer(id string) TransactionalProducer {
	l := k.newBatchProducer(max(k.send.linger, k.send.unlessLingerIsSet(k.cfg.TransactionLinger)))
	l.txn = &transactions{
		id: id, timeout: k.cfg.TransactionTimeout,
		beginning: make(chan struct{}, 1), begun: make(chan struct{}), other: accumulator.NewAckGroup(), added: map[Partition]bool{},
	}
	k.open(l)
	return l
}

// Lengthen implements [TransactionalProducer].
func (l *batchProducer) Lengthen(timeout time.Duration) { l.txn.timeout = max(l.txn.timeout, timeout) }

// Begin implements [TransactionalProducer].
func (l *batchProducer) Begin(ctx context.Context) error {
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
		l.k.cfg.Log.Warn("the brokers' transaction.max.timeout.ms is below the requested transaction timeout", "timeout", t.timeout)
		t.timeout = max(t.timeout/2, l.k.cfg.TransactionTimeout)
		producer, err = l.k.initTransactions(ctx, t.id, t.timeout)
	}
	if err != nil {
		return l.cause(err)
	}
	t.client = l.k.txn.Load()
	l.mu.Lock()
	l.identity = producer
	l.mu.Unlock()
	close(t.begun)
	return nil
}

// within returns a context that also ends when the producer is closed.
func (l *batchProducer) within(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.ctx, func() { cancel(ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// Cut implements [TransactionalProducer].
func (l *batchProducer) Cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acc.Cut()
}

// Amend implements [TransactionalProducer].
func (l *batchProducer) Amend(fn func()) {
	t := l.txn
	swap := func(amending bool) {
		t.amending = amending
		l.acks, t.other = t.other, l.acks
	}
	swap(true)
	defer swap(false)
	fn()
}

// Commit implements [TransactionalProducer].
func (l *batchProducer) Commit(ctx context.Context, m Member, offsets map[Partition]Position) error {
	if err := l.Begin(ctx); err != nil { // a transaction without records has not waited for Begin yet
		return l.fail(err)
	}
	ctx, cancel := l.within(ctx)
	defer cancel()
	l.mu.Lock()
	err, producer, wrote := l.err, l.identity, l.txn.wrote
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
	l.identity, l.txn.wrote = next, false
	clear(l.txn.added)
	l.acc.Release(next != producer)
	l.mu.Unlock()
	l.wakeSender()
	return nil
}

// end commits the open transaction, and returns the producer id and epoch for the next one. It retries until the
// outcome is known.
func (t *transactions) end(ctx context.Context, p batch.Producer) (batch.Producer, error) {
	for try := 1; ; try++ {
		req := kmsg.NewPtrEndTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = t.id, p.ID, p.Epoch, true
		resp, err := req.RequestWith(ctx, requestor{t.client.kafka})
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

// announce adds the partitions of a request to the open transaction, if the cluster requires AddPartitionsToTxn.
func (l *batchProducer) announce(r *accumulator.Request, p batch.Producer) error {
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

// add sends an AddPartitionsToTxn request, and returns the first error of any partition.
func (l *batchProducer) add(req *kmsg.AddPartitionsToTxnRequest) error {
	resp, err := req.RequestWith(l.ctx, requestor{l.txn.client.kafka})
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

// ProducerFenced reports whether err means that the producer was fenced. The coordinator fences a producer whose
// transaction has timed out, and so does an instance that takes over this one's tasks.
func ProducerFenced(err error) bool {
	return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch)
}
