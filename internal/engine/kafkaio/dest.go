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

// A Dest is where a lane's records go: a topic, or one partition of it. It is
// used with one lane.
type Dest struct {
	Topic string
	Num   int32 // AnyPartition: by key
	// KeySuffix is how many bytes at the end of keys say nothing about the partition.
	KeySuffix int
	// Refused is called for a record that the broker does not take, while it may take others
	// of its batch: nil goes on without it, an error fails the lane. It is called on a
	// goroutine of the link's and must not block. Without it such a record fails the lane.
	Refused func(Refused) error
	// Following is how many records the caller appends right after the next one, if it knows. A new batch then gets
	// its memory at once, and is not copied as it grows.
	Following int

	last atomic.Int64
	ack  func(*kgo.Record, error)

	// Used by batchLane:
	lane    *batchLane
	leaders *fetchstate.TopicLeaders      // if Num is AnyPartition
	modulus modulus                       // the number of their partitions
	queues  []*accumulator.PartitionQueue // by partition, or that of Num alone
	sticky  int32                         // for records without a key, until its batch is full
	streak  streak
	most    int         // see InBursts
	other   plan.Output // the same
}

// NewDest makes a destination.
func NewDest(topic string, partition int32) *Dest {
	d := &Dest{Topic: topic, Num: partition}
	d.last.Store(-1)
	d.ack = d.acked // once, not for each record
	return d
}

// LeaveProducer is called before another goroutine appends to d, by a lane of its own. All records of d must be acknowledged.
func (d *Dest) LeaveProducer() { d.setLane(nil) }

// setLane drops what d has kept of its last lane.
func (d *Dest) setLane(l *batchLane) { d.lane, d.leaders, d.queues, d.streak = l, nil, nil, streak{} }

// PartitionOf is the partition, of n, for a record with a key.
func (d *Dest) PartitionOf(key []byte, n int32) int32 {
	return PartitionFor(d.hashed(key), n)
}

// hashed returns the part of a key that decides on its partition.
func (d *Dest) hashed(key []byte) []byte { return key[:max(0, len(key)-d.KeySuffix)] }

// setLeaders takes an answer about the topic. Without partitions in it, the next record asks again.
func (d *Dest) setLeaders(leaders *fetchstate.TopicLeaders) {
	if d.leaders = nil; leaders != nil && len(leaders.Partitions) > 0 {
		d.leaders, d.modulus = leaders, newModulus(len(leaders.Partitions))
	}
}

// Last is the offset of the last acknowledged record, -1 if there is none yet. It
// is meant for destinations that name their partition. Safe for concurrent use.
func (d *Dest) Last() int64 { return d.last.Load() }

// Acked notes an acknowledged offset: for links of other kinds. An offset that
// the broker does not tell (a duplicate of a batch that it had already) is -1 and
// leaves Last where it was, which is safe: positions that lag are replayed.
func (d *Dest) Acked(offset int64) {
	if d.Num != AnyPartition && offset >= 0 {
		d.last.Store(offset)
	}
}

// acked is the promise of every record sent here. The client calls promises one
// after the other, those of a partition in order.
func (d *Dest) acked(r *kgo.Record, err error) {
	s := r.Context.(*slab)
	if err != nil {
		s.lane.fail(fmt.Errorf("produce to %s: %w", d.name(r), clientconfig.Needs("WRITE", err)))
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
