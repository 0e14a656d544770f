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

// A Destination receives the offsets of its acknowledged records.
type Destination interface {
	// Acked is called with the last offset of each acknowledged series of records.
	Acked(offset int64)
}

// A Batch holds records that are sent together. While its request is in flight, only the sender may use it.
type Batch struct {
	Cost    int64     // the sum of the sizes given to Add
	Acks    *AckGroup // the group that counts this batch
	Tries   int       // how often Retry was called
	Unknown int       // how often the broker did not know the topic; maintained by the sender

	queue    *PartitionQueue
	builder  batch.Builder
	scratch  batch.Scratch
	bytes    []byte // the encoded batch; nil before the first Encode
	sequence int32  // the sequence number of its first record; valid if numbered is set
	numbered bool
	due      time.Time   // when to send it even if it is not full
	retryAt  time.Time   // the earliest time of a retry
	dest     Destination // the destination of the last records
	targets  []ackTarget // the destinations of earlier records

	transaction int // the index of its transaction: how many calls of Cut preceded that transaction
}

// An ackTarget is the destination of a run of consecutive records in a batch. end is the index after the run's last
// record.
type ackTarget struct {
	dest Destination
	end  int32
}

// A Record is a record of a rejected batch.
type Record struct {
	Dest Destination
	Raw  plan.Raw // its bytes belong to the batch
}

// Partition returns the partition that the batch is for.
func (b *Batch) Partition() assign.Partition { return b.queue.partition }

// Dest returns the destination of the most recently added records.
func (b *Batch) Dest() Destination { return b.dest }

// SetDest sets the destination of the records that are added from now on. At least one record must follow.
func (b *Batch) SetDest(d Destination) {
	if b.dest != nil {
		b.targets = append(b.targets, ackTarget{b.dest, b.builder.Records()})
	}
	b.dest = d
}

// Builder returns the batch's builder. Callers of [PartitionQueue.Lent] add their records to it directly.
func (b *Batch) Builder() *batch.Builder { return &b.builder }

func (b *Batch) add(d Destination, key, value []byte, timestamp int64, headers []plan.Header) {
	if b.dest != d {
		b.SetDest(d)
	}
	b.builder.Add(key, value, timestamp, headers)
}

// Encode returns the bytes to send, which are the same at each call. A nil compressor means no compression.
func (b *Batch) Encode(producer batch.Producer, compressor kgo.Compressor) []byte {
	if b.bytes == nil {
		b.bytes = b.builder.Finish(producer, b.sequence, compressor, &b.scratch)
	}
	return b.bytes
}

// Acked reports the acknowledgement to the destinations. first is the offset of the batch's first record.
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
