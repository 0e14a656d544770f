// SPDX-License-Identifier: Apache-2.0

package accumulator

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/plan"
)

// A Destination is told where its records are.
type Destination interface {
	// Acked is called with the offset of the last one of some records that the broker has acknowledged.
	Acked(offset int64)
}

// A Batch is records that are sent together. While its request is under way, it belongs to the sender.
type Batch struct {
	Cost    int64   // at most the bytes of its records, as given to Add
	Flight  *Flight // in which it counts
	Tries   int     // how often Retry was called
	Unknown int     // how often the broker did not know the topic; for the sender to count

	queue    *PartitionQueue
	builder  batch.Builder
	scratch  batch.Scratch
	bytes    []byte // as it is sent; nil before the first time
	sequence int32  // of its first record, once numbered
	numbered bool
	due      time.Time   // it is sent then, even if it is not full
	retryAt  time.Time   // it is not sent before
	dest     Destination // of the last records
	targets  []ackTarget // of those before them

	transaction int // how many were cut before the one that it belongs to
}

// An ackTarget is the destination of some records in a row, which end before the index end.
type ackTarget struct {
	dest Destination
	end  int32
}

// A Record is one of a batch that was refused.
type Record struct {
	Dest Destination
	Raw  plan.Raw // its bytes are the batch's
}

// Partition returns the partition that the batch is for.
func (b *Batch) Partition() assign.Partition { return b.queue.partition }

// Dest returns the destination of the records that are added now.
func (b *Batch) Dest() Destination { return b.dest }

// SetDest sets the destination of the records that are added from now on. At least one follows.
func (b *Batch) SetDest(d Destination) {
	if b.dest != nil {
		b.targets = append(b.targets, ackTarget{b.dest, b.builder.Records()})
	}
	b.dest = d
}

// Builder returns what takes the records of a batch that is lent.
func (b *Batch) Builder() *batch.Builder { return &b.builder }

func (b *Batch) add(d Destination, key, value []byte, timestamp int64, headers []plan.Header) {
	if b.dest != d {
		b.SetDest(d)
	}
	b.builder.Add(key, value, timestamp, headers)
}

// Encode returns the batch as it is sent, which is the same each time. A nil compressor leaves it as it is.
func (b *Batch) Encode(producer batch.Producer, compressor kgo.Compressor) []byte {
	if b.bytes == nil {
		b.bytes = b.builder.Finish(producer, b.sequence, compressor, &b.scratch)
	}
	return b.bytes
}

// Acked tells the destinations of the records, of which the first has the given offset.
func (b *Batch) Acked(first int64) {
	for _, t := range b.targets {
		t.dest.Acked(first + int64(t.end) - 1)
	}
	b.dest.Acked(first + int64(b.builder.Records()) - 1)
}

// Records decodes the records. The batch cannot be sent afterwards.
func (b *Batch) Records() ([]Record, error) {
	f, err := batch.Decode(b.builder.Finish(batch.Producer{}, 0, nil, nil), 0, nil, nil)
	if err != nil {
		return nil, err
	}
	records := make([]Record, len(f.Records))
	targets := append(slices.Clip(b.targets), ackTarget{b.dest, b.builder.Records()})
	for i, r := range f.Records {
		for targets[0].end <= int32(i) {
			targets = targets[1:]
		}
		records[i] = Record{targets[0].dest, r}
	}
	return records, nil
}

// reset empties the batch, to be filled again.
func (b *Batch) reset() {
	b.builder.Release()
	b.scratch.Release()
	clear(b.targets)
	*b = Batch{targets: b.targets[:0]}
}
