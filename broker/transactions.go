// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/internal/txn"
	"github.com/millrace/millrace/internal/failpoint"
)

// transactionsTopic holds the transactional ids.
const transactionsTopic = topics.TransactionState

// transactions has the transaction coordinator. There is none, nor a topic for it, until somebody asks for it, as in
// Apache Kafka.
type transactions struct {
	begin   func(ctx context.Context) (*txn.Coordinator, error)
	mu      sync.Mutex // held while it begins
	running atomic.Pointer[txn.Coordinator]
}

// coordinator returns the coordinator, which begins if there is none.
func (ts *transactions) coordinator(ctx context.Context) (*txn.Coordinator, error) {
	if c := ts.running.Load(); c != nil {
		return c, nil
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if c := ts.running.Load(); c != nil {
		return c, nil
	}
	c, err := ts.begin(ctx)
	if err != nil {
		return nil, fmt.Errorf("begin to coordinate transactions: %w", err)
	}
	ts.running.Store(c)
	return c, nil
}

// startTransactions lets the coordinator begin once it is asked for, or now if it has state.
func (b *Broker) startTransactions(ctx, serving context.Context) error {
	b.txns.begin = func(ctx context.Context) (*txn.Coordinator, error) { return b.newTransactions(ctx, serving) }
	if b.topics.Named(transactionsTopic) == nil {
		return nil
	}
	_, err := b.txns.coordinator(ctx)
	return err
}

// newTransactions makes the topic of transactional ids if it is missing, and begins to load them.
func (b *Broker) newTransactions(ctx, serving context.Context) (*txn.Coordinator, error) {
	t, err := b.stateTopic(ctx, transactionsTopic, b.cfg.TransactionPartitions)
	if err != nil {
		return nil, err
	}
	c := txn.New(txn.Config{
		Log:            &stateLog{topic: t},
		Logs:           (*txnLogs)(b),
		Partitions:     int32(len(t.Partitions())),
		Epoch:          t.Partition(0).Epoch,
		NewProducerID:  b.ids.Next,
		MaxTimeout:     b.cfg.TransactionMaxTimeout,
		IDExpiration:   b.cfg.TransactionalIDExpiration,
		MaxRecordBytes: min(maxGroupAppend, t.Config().MaxMessageBytes),
		Logger:         b.log,
	})
	c.Start(serving)
	return c, nil
}

// transactionCoordinator is the coordinator, or the error code of a request that needs it.
func (b *Broker) transactionCoordinator(ctx context.Context) (*txn.Coordinator, int16) {
	c, err := b.txns.coordinator(ctx)
	if err != nil {
		b.log.Error("transactions", "err", err)
		return nil, kerr.CoordinatorNotAvailable.Code // retriable, as a full disk may be
	}
	return c, 0
}

// addToTransaction is [txn.Coordinator.Add].
func (b *Broker) addToTransaction(ctx context.Context, id string, producerID int64, epoch int16, partitions []txn.Partition, version int16, verify bool) []int16 {
	c, code := b.transactionCoordinator(ctx)
	if code != 0 {
		return slices.Repeat([]int16{code}, len(partitions))
	}
	return c.Add(ctx, id, producerID, epoch, partitions, version, verify)
}

// txnLogs are the partitions as the transaction coordinator sees them.
type txnLogs Broker

var _ txn.Logs = (*txnLogs)(nil)

// find returns a partition, nil if it is gone.
func (l *txnLogs) find(p txn.Partition) *topics.Partition {
	if t := l.topics.Named(p.Topic); t != nil {
		return t.Partition(p.Index)
	}
	return nil
}

// Flush is that of [txn.Logs].
func (l *txnLogs) Flush(ctx context.Context, partitions []txn.Partition) ([]int64, error) {
	ends, errs := make([]int64, len(partitions)), make([]error, len(partitions))
	var wg sync.WaitGroup
	for i, p := range partitions {
		part := l.find(p)
		if part == nil {
			ends[i] = -1 // no marker is for what takes its place
			continue
		}
		ends[i] = part.Log.LogEndOffset()
		wg.Go(func() { errs[i] = passGone(part.Sync(ctx, ends[i])) })
	}
	wg.Wait()
	return ends, errors.Join(errs...)
}

// passGone is err, unless that is that a topic was deleted.
func passGone(err error) error {
	if errors.Is(err, seglog.ErrClosed) {
		return nil
	}
	return err
}

// Mark is that of [txn.Logs].
func (l *txnLogs) Mark(ctx context.Context, m txn.Marker, places []txn.Place) error {
	var errs []error
	for _, p := range places {
		part := l.find(p.Partition)
		if part == nil {
			continue
		}
		err := l.mark(ctx, part, m, p)
		if errors.Is(err, seglog.ErrInvalidProducerEpoch) || errors.Is(err, seglog.ErrCoordinatorFenced) {
			l.log.Warn("a newer producer or coordinator has ended the transaction", "topic", p.Topic, "partition", p.Index, "err", err)
			continue
		}
		errs = append(errs, passGone(err))
		failpoint.Hit(failpoint.TxnMarker)
	}
	return errors.Join(errs...)
}

// mark writes one marker. In the offsets topic that is the group coordinator's to do.
func (l *txnLogs) mark(ctx context.Context, part *topics.Partition, m txn.Marker, p txn.Place) error {
	marker := seglog.Marker{ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, CoordinatorEpoch: m.CoordinatorEpoch, Commit: m.Commit, Before: p.Before}
	if p.Topic != offsetsTopic {
		end, err := part.EndTransaction(marker)
		if err != nil || end == 0 {
			return err
		}
		return part.Flush(ctx, end)
	}
	if !part.Log.Ends(marker) {
		return nil
	}
	t := machine.Transaction{ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, End: &machine.End{Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch}}
	for {
		code := l.groups.EndTransaction(ctx, p.Index, t)
		if code != machine.CodeLoading {
			return kerr.ErrorForCode(code)
		}
		if !machine.Pause(ctx, loadPause) {
			return ctx.Err()
		}
	}
}

// loadPause is the time between two questions to a group coordinator that loads.
const loadPause = 10 * time.Millisecond

// Open is that of [txn.Logs].
func (l *txnLogs) Open() []txn.Open {
	var all []txn.Open
	for _, t := range l.topics.All() {
		for _, p := range t.Partitions() {
			for _, o := range p.Log.OpenTransactions() {
				all = append(all, txn.Open{Partition: txn.Partition{Topic: t.Name, Index: p.Index}, ProducerID: o.ProducerID, ProducerEpoch: o.ProducerEpoch, First: o.First})
			}
		}
	}
	return all
}
