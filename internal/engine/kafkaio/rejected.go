// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/accumulator"
	"github.com/millrace/millrace/internal/plan"
)

// A Rejected is a record that the broker has rejected.
type Rejected struct {
	Partition Partition
	Record    plan.Raw // without an offset
	Err       error    // the broker's error
}

// TooNew reports whether the broker rejected the record for its timestamp.
func (r *Rejected) TooNew() bool { return errors.Is(r.Err, kerr.InvalidTimestamp) }

// isRejection reports whether err means that a broker rejects a batch because of some of its records.
func isRejection(err error) bool {
	return isTooLarge(err) || errors.Is(err, kerr.InvalidTimestamp) || errors.Is(err, kerr.InvalidRecord)
}

func isTooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}

// isolateRejected finds out which records made the broker reject a batch. If the broker names them (KIP-467), each goes
// to the OnReject of its [Dest], which decides whether the producer fails. The other records are sent again. If the
// broker names none, the two halves of the batch are sent separately, and so on until a single record is rejected.
func (l *batchProducer) isolateRejected(b *accumulator.Batch, err error, rp *kmsg.ProduceResponseTopicPartition) outcome {
	named := rp.ErrorRecords
	items, derr := b.Records()
	if derr != nil {
		return outcome{kind: failed, err: errors.Join(err, derr)}
	}
	if len(named) == 0 && len(items) > 1 {
		half := len(items) / 2
		return outcome{kind: rejected, left: [][]accumulator.Record{items[:half], items[half:]}}
	}
	if len(named) == 0 {
		named = []kmsg.ProduceResponseTopicPartitionErrorRecord{{ErrorMessage: rp.ErrorMessage}}
	}
	said := make(map[int]*string, len(named))
	for _, e := range named {
		said[int(e.RelativeOffset)] = e.ErrorMessage
	}
	var left []accumulator.Record
	for i, it := range items {
		message, bad := said[i]
		if !bad {
			left = append(left, it)
			continue
		}
		cause := err
		if message != nil {
			cause = fmt.Errorf("%w (%s)", err, *message)
		}
		if err := reportRejected(b.Partition(), it, cause); err != nil {
			return outcome{kind: failed, err: err}
		}
	}
	switch len(left) {
	case len(items):
		return outcome{kind: failed, err: err} // the broker named no record of this batch
	case 0:
		return outcome{kind: rejected}
	}
	return outcome{kind: rejected, left: [][]accumulator.Record{left}}
}

// reportRejected passes a rejected record to its destination. An error fails the producer.
func reportRejected(at Partition, it accumulator.Record, cause error) error {
	d := it.Dest.(*Dest) // Append adds no other type to the accumulator
	if d.OnReject == nil {
		return fmt.Errorf("the broker rejects the record with key %q: %w", short(it.Raw.Key), cause)
	}
	return d.OnReject(Rejected{at, it.Raw.Clone(), cause}) // cloned, because the bytes belong to the batch
}

// short truncates a key for an error message.
func short(key []byte) []byte { return key[:min(len(key), 100)] }
