// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"context"
	"log/slog"
	"time"

	"github.com/millrace/millrace/broker/internal/machine"
)

// A Partition is one that a transaction writes to.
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

// An Open transaction is one that a log has found.
type Open struct {
	Partition
	ProducerID    int64
	ProducerEpoch int16
	First         int64 // offset of its first record
}

// Logs are the partitions that transactions write to. The coordinator calls them from many goroutines.
type Logs interface {
	// Flush makes durable what partitions have, and says up to which offsets. Partitions that are gone are passed over.
	Flush(ctx context.Context, partitions []Partition) (ends []int64, err error)
	// Mark writes a marker into partitions. Those that are gone are passed over.
	Mark(ctx context.Context, m Marker, places []Place) error
	// Open lists the open transactions of all partitions.
	Open() []Open
}

// Config is what a Coordinator needs to know. The zero value of a field means the default in its comment, which is
// Kafka's own.
type Config struct {
	Log        machine.Log // required: __transaction_state
	Logs       Logs        // required
	Partitions int32       // 50: of __transaction_state
	Epoch      int32       // of this coordinator: higher after each start

	// EpochOf takes the place of Epoch in a cluster: it returns the leader epoch of a partition of Log. The coordinator
	// then knows only some ids, so it takes no transaction for left over.
	EpochOf func(partition int32) int32

	// NewProducerID returns an id that no producer had before.
	NewProducerID func(ctx context.Context) (int64, error)

	MaxTimeout   time.Duration // 15min: transaction.max.timeout.ms
	IDExpiration time.Duration // 7 days: transactional.id.expiration.ms

	MaxRecordBytes int          // 1000000: bounds one record and one append
	Logger         *slog.Logger // slog.Default()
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

// The protocol error codes that this package answers with, by Kafka's names.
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
