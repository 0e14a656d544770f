// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// The log's errors, which the broker maps to Kafka's error codes (in parentheses). They are returned wrapped: compare
// with errors.Is.
var (
	ErrCorruptBatch       = errors.New("corrupt batch")                // CRC or lengths (CORRUPT_MESSAGE)
	ErrUnsupportedMagic   = errors.New("unsupported record format")    // magic is not 2 (UNSUPPORTED_FOR_MESSAGE_FORMAT)
	ErrInvalidRecord      = errors.New("invalid record batch")         // well-formed but not allowed (INVALID_RECORD)
	ErrTooLarge           = errors.New("batch too large")              // over MaxBatchBytes (MESSAGE_TOO_LARGE)
	ErrBadCodec           = recordbatch.ErrBadCodec                    // (UNSUPPORTED_COMPRESSION_TYPE)
	ErrOutOfOrderSequence = errors.New("out of order sequence number") // (OUT_OF_ORDER_SEQUENCE_NUMBER)

	// ErrInvalidProducerEpoch: a newer epoch of this producer was seen (INVALID_PRODUCER_EPOCH).
	ErrInvalidProducerEpoch = errors.New("producer epoch is fenced")
	// ErrUnverified: the batch is the first of a transaction, and it is not known that the transaction is open. See [Batch].
	ErrUnverified = errors.New("transaction is not verified")
	// ErrTransactionState: the producer has another transaction open (INVALID_TXN_STATE).
	ErrTransactionState = errors.New("batch does not belong to the open transaction")
	// ErrCoordinatorFenced: a newer coordinator has written markers (TRANSACTION_COORDINATOR_FENCED).
	ErrCoordinatorFenced = errors.New("transaction coordinator is fenced")
	// ErrStaleLeaderEpoch: Append was called with a leader epoch below the log's latest.
	ErrStaleLeaderEpoch = errors.New("leader epoch is stale")
	// ErrOffsetOutOfRange: below the log start offset or above the log end offset (OFFSET_OUT_OF_RANGE).
	ErrOffsetOutOfRange = errors.New("offset out of range")
	// ErrLogFailed: an earlier write or fsync left the disk in an unknown state. Appends are rejected until the log is
	// reopened; reads continue (KAFKA_STORAGE_ERROR).
	ErrLogFailed = errors.New("log has failed")
	// ErrClosed: the log was closed.
	ErrClosed = errors.New("log is closed")
)

// A CorruptError reports damage to a log file that the log does not repair by itself, because a repair would discard
// durable data: see docs/reference/log.md.
type CorruptError struct {
	File     string // path of the damaged file
	Position int64  // byte at which the damage was seen
	Offset   int64  // the first offset that can't be read
	Cause    error
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("corrupt log file %s at position %d, offset %d: %v", e.File, e.Position, e.Offset, e.Cause)
}

// Unwrap returns the cause.
func (e *CorruptError) Unwrap() error { return e.Cause }
