// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"math"
	"math/bits"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/partitioning"
)

// PartitionFor returns the partition, out of n, that the Java client's default partitioner chooses for a key: the
// positive part of its murmur2 hash, modulo n.
func PartitionFor(key []byte, n int32) int32 { return int32(partitioning.Murmur2Hash(key) % uint32(n)) }

// A modulus computes remainders with two multiplications, which is much faster than a division on older CPUs (Lemire,
// Kaser and Kurz, "Faster remainder by direct computation").
type modulus struct {
	n       uint64
	inverse uint64 // 2^64 / n, rounded up
}

func newModulus(n int) modulus { return modulus{uint64(n), math.MaxUint64/uint64(n) + 1} }

func (m modulus) of(hash uint32) int32 {
	rest, _ := bits.Mul64(m.inverse*uint64(hash), m.n)
	return int32(rest)
}

// partitioner uses the partition that a record names, or else the partition of its key. Records with neither go to a
// partition that changes with each batch (KIP-480).
type partitioner struct{}

func (partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	return &topicPartitioner{sticky: kgo.StickyPartitioner().ForTopic(topic)}
}

type topicPartitioner struct{ sticky kgo.TopicPartitioner }

func (*topicPartitioner) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition >= 0 || r.Key != nil
}

func (t *topicPartitioner) Partition(r *kgo.Record, n int) int {
	switch {
	case r.Partition >= 0:
		return int(r.Partition)
	case r.Key != nil:
		// recordProducer.Append passes Dest.KeySuffix, the number of key bytes to ignore, in the field LeaderEpoch.
		return int(PartitionFor(r.Key[:max(0, len(r.Key)-int(r.LeaderEpoch))], int32(n)))
	}
	return t.sticky.Partition(r, n)
}

func (t *topicPartitioner) OnNewBatch() {
	t.sticky.(kgo.TopicPartitionerOnNewBatch).OnNewBatch()
}
