// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"context"
	"log/slog"
	"time"

	"github.com/millrace/millrace/broker/internal/machine"
)

// A Partition is a topic partition that a transaction writes to.
type Partition struct {
	Topic string
	Index int32
}

// A Marker ends a transaction in a partition.
type Marker struct {
	ProducerID       int64
	ProducerEpoch    int16
	CoordinatorEpoch int32
	Commit           bool
}

// A Place is a partition in which a marker is to be written.
type Place struct {
	Partition
	Before int64 // if above 0, the marker is only for a transaction that began before this offset
}

// An Open value describes an open transaction that was found in the log of a partition.
type Open struct {
	Partition
	ProducerID    int64
	ProducerEpoch int16
	First         int64 // offset of its first record
}

// Logs are the partitions that transactions write to. The coordinator calls them from many goroutines.
type Logs interface {
	// Flush makes the records of partitions durable and returns their end offsets. It skips deleted partitions.
	Flush(ctx context.Context, partitions []Partition) (ends []int64, err error)
	// Mark writes the marker m to each of the given partitions. It skips deleted partitions.
	Mark(ctx context.Context, m Marker, places []Place) error
	// Open lists the open transactions of all partitions.
	Open() []Open
}

// Config configures a Coordinator. A zero field takes the default in its comment, which matches Kafka's.
type Config struct {
	Log        machine.Log // Required. The __transaction_state topic.
	Logs       Logs        // Required.
	Partitions int32       // Partitions of __transaction_state. Default: 50.
	Epoch      int32       // The coordinator epoch, which increases with each start.

	// EpochOf replaces Epoch in a cluster: it returns the leader epoch of a partition of Log. In a cluster, a
	// coordinator knows only some transactional ids. So it does not abort the open transactions whose id it does not
	// know, as it does on a single broker.
	EpochOf func(partition int32) int32

	// NewProducerID returns an id that no producer had before.
	NewProducerID func(ctx context.Context) (int64, error)

	MaxTimeout   time.Duration // transaction.max.timeout.ms. Default: 15 minutes.
	IDExpiration time.Duration // transactional.id.expiration.ms. Default: 7 days.

	MaxRecordBytes int          // Limit for one record and for one append. Default: 1,000,000.
	Logger         *slog.Logger // Default: slog.Default().
}

func (c Config) withDefaults() Config {
	if c.Partitions <= 0 {
		c.Partitions = 50
	}
	if c.MaxTimeout == 0 {
		c.MaxTimeout = 15 * time.Minute
	}
	if c.IDExpiration == 0 {
		c.IDExpiration = 7 * 24 * time.Hour
	}
	if c.MaxRecordBytes == 0 {
		c.MaxRecordBytes = 1_000_000
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	return c
}

// The protocol error codes that this package returns, named as in Kafka.
const (
	errNone                    int16 = 0
	errUnknownServerError      int16 = -1
	errCoordinatorNotAvailable       = machine.CodeNotAvailable
	errInvalidRequest          int16 = 42
	errInvalidTxnState         int16 = 48
	errInvalidProducerMapping  int16 = 49
	errInvalidTxnTimeout       int16 = 50
	errConcurrentTransactions  int16 = 51
	errProducerFenced          int16 = 90
	errTransactionalIDNotFound int16 = 105
	errTransactionAbortable    int16 = 120

	errInvalidRegularExpression int16 = 128
)
