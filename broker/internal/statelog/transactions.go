// SPDX-License-Identifier: Apache-2.0

package statelog

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/broker/internal/txn"
)

// TransactionsConfig configures [OpenTransactions]. All fields are required.
type TransactionsConfig struct {
	Store         *Store
	Groups        *group.Coordinator // ends the transactions that have committed offsets
	NewProducerID func(context.Context) (int64, error)

	Partitions   int32         // the partition count of [TransactionsTopic], if it has to be created
	MaxTimeout   time.Duration // transaction.max.timeout.ms
	IDExpiration time.Duration // transactional.id.expiration.ms
}

// Transactions owns the transaction coordinator. As in Apache Kafka, neither the coordinator nor its topic exists until
// a client needs it. It is safe for concurrent use.
type Transactions struct {
	logs  *txnLogs
	start func(ctx context.Context) (*txn.Coordinator, error)

	mu      sync.Mutex // held while the coordinator starts
	running atomic.Pointer[txn.Coordinator]
}

// OpenTransactions starts the coordinator at once if it has stored state. It also does so in a cluster, where the
// broker may take over state at any time. Otherwise the coordinator starts on first use. ctx bounds only this call. The
// coordinator runs until the context named serving is canceled.
func OpenTransactions(ctx, serving context.Context, cfg TransactionsConfig) (*Transactions, error) {
	ts := &Transactions{logs: &txnLogs{cfg.Store, cfg.Groups}}
	ts.start = func(ctx context.Context) (*txn.Coordinator, error) { return ts.newCoordinator(ctx, serving, &cfg) }
	if cfg.Store.Topics.Named(TransactionsTopic) == nil && cfg.Store.Cluster == nil {
		return ts, nil
	}
	if _, err := ts.coordinator(ctx); err != nil {
		return nil, err
	}
	return ts, nil
}

// Close closes the coordinator if it has started.
func (ts *Transactions) Close() {
	if c := ts.running.Load(); c != nil {
		c.Close()
	}
}

// Coordinator returns the coordinator, and starts it if necessary. If it cannot start, the result is the error code for
// the response.
func (ts *Transactions) Coordinator(ctx context.Context) (*txn.Coordinator, int16) {
	c, err := ts.coordinator(ctx)
	if err != nil {
		ts.logs.Logger.Error("transactions", "err", err)
		return nil, kerr.CoordinatorNotAvailable.Code // retriable: a full disk may recover
	}
	return c, 0
}

func (ts *Transactions) coordinator(ctx context.Context) (*txn.Coordinator, error) {
	if c := ts.running.Load(); c != nil {
		return c, nil
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if c := ts.running.Load(); c != nil {
		return c, nil
	}
	c, err := ts.start(ctx)
	if err != nil {
		return nil, fmt.Errorf("start the transaction coordinator: %w", err)
	}
	ts.running.Store(c)
	return c, nil
}

// newCoordinator creates [TransactionsTopic] if it is missing, and starts loading it.
func (ts *Transactions) newCoordinator(ctx, serving context.Context, cfg *TransactionsConfig) (*txn.Coordinator, error) {
	t, err := cfg.Store.Topic(ctx, TransactionsTopic, cfg.Partitions)
	if err != nil {
		return nil, err
	}
	var epochOf func(partition int32) int32
	if cfg.Store.Cluster != nil {
		epochOf = func(partition int32) int32 { return t.Partition(partition).Epoch }
	}
	c := txn.New(txn.Config{
		Log:            cfg.Store.Log(t),
		Logs:           ts.logs,
		Partitions:     int32(len(t.Partitions())),
		Epoch:          t.Partition(0).Epoch,
		EpochOf:        epochOf,
		NewProducerID:  cfg.NewProducerID,
		MaxTimeout:     cfg.MaxTimeout,
		IDExpiration:   cfg.IDExpiration,
		MaxRecordBytes: min(MaxAppendBytes, t.Config().MaxMessageBytes),
		Logger:         cfg.Store.Logger,
	})
	c.Start(serving)
	return c, nil
}

// An Addition holds the arguments of [txn.Coordinator.Add]. Brokers send it to each other as JSON.
type Addition struct {
	ID         []byte // the transactional id, as bytes because JSON would alter invalid UTF-8
	ProducerID int64
	Epoch      int16
	Partitions []txn.Partition
	Version    int16
	Verify     bool
	Known      int64 // the caller's metadata offset, which the receiving broker must reach first
}

// Add calls [txn.Coordinator.Add] on this broker. It returns an error code for each partition.
func (ts *Transactions) Add(ctx context.Context, a Addition) []int16 {
	c, code := ts.Coordinator(ctx)
	if code != 0 {
		return slices.Repeat([]int16{code}, len(a.Partitions))
	}
	return c.Add(ctx, string(a.ID), a.ProducerID, a.Epoch, a.Partitions, a.Version, a.Verify)
}

// List lists transactional ids. It does not start the coordinator.
func (ts *Transactions) List(ctx context.Context, req *kmsg.ListTransactionsRequest) *kmsg.ListTransactionsResponse {
	if c := ts.running.Load(); c != nil {
		return c.ListTransactions(ctx, req)
	}
	return txn.NoTransactions(req)
}

// WriteMarker ends a transaction in one partition that this broker leads, without the coordinator. It returns when the
// in-sync replicas have the marker.
func (ts *Transactions) WriteMarker(ctx context.Context, m txn.Marker, p txn.Partition) error {
	part := ts.logs.find(p)
	if part == nil {
		return kerr.UnknownTopicOrPartition
	}
	if !part.Leads() {
		return kerr.NotLeaderForPartition
	}
	end, err := ts.logs.mark(ctx, part, markerAt(m, txn.Place{}))
	if end > 0 {
		err = part.Flush(ctx, end)
	}
	if err != nil || ts.logs.Cluster == nil {
		return err
	}
	return part.AwaitInSync(ctx, part.Log.LogEndOffset())
}
