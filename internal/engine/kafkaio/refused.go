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

// A Refused is a record that the broker does not accept.
type Refused struct {
	Partition Partition
	Record    plan.Raw // without an offset
	Err       error    // what the broker says
}

// TooNew reports whether the record's timestamp is what the broker refuses.
func (r *Refused) TooNew() bool { return errors.Is(r.Err, kerr.InvalidTimestamp) }

// isRefusal reports whether a broker refuses a batch for some of its records.
func isRefusal(err error) bool {
	return isTooLarge(err) || errors.Is(err, kerr.InvalidTimestamp) || errors.Is(err, kerr.InvalidRecord)
}

func isTooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}

// sift separates the records that the broker refuses. If the broker names them (KIP-467), their destinations decide
// whether the lane fails, and the others are sent again. If not, the halves of the batch are sent again, until a
// batch of one record is refused.
func (l *batchLane) sift(b *accumulator.Batch, err error, rp *kmsg.ProduceResponseTopicPartition) fate {
	named := rp.ErrorRecords
	items, derr := b.Records()
	if derr != nil {
		return fate{end: failed, err: errors.Join(err, derr)}
	}
	if len(named) == 0 && len(items) > 1 {
		half := len(items) / 2
		return fate{end: refused, left: [][]accumulator.Record{items[:half], items[half:]}}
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
		if err := refuse(b.Partition(), it, cause); err != nil {
			return fate{end: failed, err: err}
		}
	}
	switch len(left) {
	case len(items):
		return fate{end: failed, err: err} // it names no record of the batch
	case 0:
		return fate{end: refused}
	}
	return fate{end: refused, left: [][]accumulator.Record{left}}
}

// refuse tells the destination of a record. The error fails the lane.
func refuse(at Partition, it accumulator.Record, cause error) error {
	d := it.Dest.(*Dest) // Append puts no others into the outbox
	if d.Refused == nil {
		return fmt.Errorf("the broker refuses the record with key %q: %w", short(it.Raw.Key), cause)
	}
	return d.Refused(Refused{at, it.Raw.Clone(), cause}) // its bytes are the batch's
}

// short is what a message has room for.
func short(key []byte) []byte { return key[:min(len(key), 100)] }
