// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio/accumulator"
	"github.com/millrace/millrace/internal/engine/kafkaio/fetchstate"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/plan"
)

// A Dest is a destination for records: a topic, or one partition of it. It is used with one producer at a time.
type Dest struct {
	Topic string
	Num   int32 // AnyPartition: by key
	// KeySuffix is the number of bytes at the end of each key that partitioning ignores.
	KeySuffix int
	// OnReject is called for a record that the broker rejects; other records of its batch may be accepted. Returning nil
	// skips the record, and an error fails the producer. It is called on a goroutine of this package and must not
	// block. If it is nil, a rejected record fails the producer.
	OnReject func(Rejected) error
	// Following is the number of records that the caller will append right after the next one, if known. A new batch is
	// then allocated at its final size, and is not copied as it grows.
	Following int

	last atomic.Int64
	ack  func(*kgo.Record, error)

	// Used by batchProducer:
	producer *batchProducer
	leaders  *fetchstate.TopicLeaders      // if Num is AnyPartition
	modulus  modulus                       // the topic's number of partitions
	queues   []*accumulator.PartitionQueue // by partition; a single queue if Num is set
	sticky   int32                         // the partition for records without a key, until its batch is full
	streak   streak
	most     int // most and other are the arguments of InBursts
	other    plan.Output
}

// NewDest returns a destination.
func NewDest(topic string, partition int32) *Dest {
	d := &Dest{Topic: topic, Num: partition}
	d.last.Store(-1)
	d.ack = d.acked // allocated once, not for each record
	return d
}

// LeaveProducer detaches d from its producer. It must be called before another goroutine appends to d with another
// producer. All records of d must be acknowledged by then.
func (d *Dest) LeaveProducer() { d.setProducer(nil) }

// setProducer sets the producer and drops the state cached for the previous one.
func (d *Dest) setProducer(l *batchProducer) {
	d.producer, d.leaders, d.queues, d.streak = l, nil, nil, streak{}
}

// PartitionOf returns the partition, out of n, for a record with a key.
func (d *Dest) PartitionOf(key []byte, n int32) int32 {
	return PartitionFor(d.hashed(key), n)
}

// hashed returns the part of a key that determines its partition.
func (d *Dest) hashed(key []byte) []byte { return key[:max(0, len(key)-d.KeySuffix)] }

// setLeaders caches the topic's metadata. If that lists no partitions, the next record looks it up again.
func (d *Dest) setLeaders(leaders *fetchstate.TopicLeaders) {
	if d.leaders = nil; leaders != nil && len(leaders.Partitions) > 0 {
		d.leaders, d.modulus = leaders, newModulus(len(leaders.Partitions))
	}
}

// Last returns the offset of the last acknowledged record, or -1 if there is none yet. It is only meaningful for a
// destination with a fixed partition. It is safe for concurrent use.
func (d *Dest) Last() int64 { return d.last.Load() }

// Acked records an acknowledged offset. It is exported for other implementations of [Producer]. A broker returns the
// offset -1 for a duplicate batch, and Last then stays unchanged. That is safe: if Last is too low, a restore only
// replays some changelog records again.
func (d *Dest) Acked(offset int64) {
	if d.Num != AnyPartition && offset >= 0 {
		d.last.Store(offset)
	}
}

// acked is the franz-go promise of every record for this destination. franz-go calls promises one at a time, and in
// order for each partition.
func (d *Dest) acked(r *kgo.Record, err error) {
	s := r.Context.(*slab)
	if err != nil {
		s.producer.fail(fmt.Errorf("produce to %s: %w", d.name(r), clientconfig.Needs("WRITE", err)))
	} else {
		d.Acked(r.Offset)
	}
	s.release(1)
}

func (d *Dest) name(r *kgo.Record) string {
	if r.Partition >= 0 {
		return Partition{Topic: d.Topic, Num: r.Partition}.String()
	}
	return d.Topic
}
