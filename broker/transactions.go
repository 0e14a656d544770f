// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/internal/txn"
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

// startTransactions lets the coordinator begin once it is asked for, or now if it has state. In a cluster it may
// get some at any time.
func (b *Broker) startTransactions(ctx, serving context.Context) error {
	b.txns.begin = func(ctx context.Context) (*txn.Coordinator, error) { return b.newTransactions(ctx, serving) }
	if b.topics.Named(transactionsTopic) == nil && b.cluster == nil {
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
	var epochOf func(partition int32) int32
	if b.cluster != nil {
		epochOf = func(partition int32) int32 { return t.Partition(partition).Epoch }
	}
	c := txn.New(txn.Config{
		Log:            b.stateLog(t),
		Logs:           (*txnLogs)(b),
		Partitions:     int32(len(t.Partitions())),
		Epoch:          t.Partition(0).Epoch,
		EpochOf:        epochOf,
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

// A txnAdd has the arguments of [txn.Coordinator.Add].
type txnAdd struct {
	ID         []byte // JSON would change a string that is not UTF-8
	ProducerID int64
	Epoch      int16
	Partitions []txn.Partition
	Version    int16
	Verify     bool
	Known      int64 // of a call: the offset of the caller's metadata
}

// addToTransaction is [txn.Coordinator.Add] on this broker.
func (b *Broker) addToTransaction(ctx context.Context, a txnAdd) []int16 {
	c, code := b.transactionCoordinator(ctx)
	if code != 0 {
		return slices.Repeat([]int16{code}, len(a.Partitions))
	}
	return c.Add(ctx, string(a.ID), a.ProducerID, a.Epoch, a.Partitions, a.Version, a.Verify)
}
