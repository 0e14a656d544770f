// SPDX-License-Identifier: Apache-2.0

package link

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/twmb/franz-go/pkg/kgo"
)

// PartitionFor is the partition, of n, that the Java client's default partitioner
// gives a key: the positive part of its murmur2 hash, modulo n.
func PartitionFor(key []byte, n int32) int32 { return int32(keyHash(key) % uint32(n)) }

func keyHash(key []byte) uint32 { return murmur2(key) & 0x7fffffff }

// A modulus gives remainders by two multiplications, which are much faster than a division on older processors
// (Lemire, Kaser and Kurz, "Faster remainder by direct computation").
type modulus struct {
	n       uint64
	inverse uint64 // 2^64 / n, rounded up
}

func newModulus(n int) modulus { return modulus{uint64(n), math.MaxUint64/uint64(n) + 1} }

func (m modulus) of(hash uint32) int32 {
	rest, _ := bits.Mul64(m.inverse*uint64(hash), m.n)
	return int32(rest)
}

// murmur2 is Austin Appleby's 32-bit hash with the seed of Kafka's Utils.java.
func murmur2(data []byte) uint32 {
	const (
		seed = 0x9747b28c
		m    = 0x5bd1e995
		r    = 24
	)
	h := seed ^ uint32(len(data))
	whole := len(data) &^ 3
	for at := 0; at < whole; at += 4 {
		k := binary.LittleEndian.Uint32(data[at : at+4 : at+4])
		k *= m
		k ^= k >> r
		k *= m
		h *= m
		h ^= k
	}
	switch len(data) - whole {
	case 3:
		h ^= uint32(data[whole+2]) << 16
		fallthrough
	case 2:
		h ^= uint32(data[whole+1]) << 8
		fallthrough
	case 1:
		h ^= uint32(data[whole])
		h *= m
	}
	h ^= h >> 13
	h *= m
	return h ^ h>>15
}

// partitioner takes the partition that a record names, else that of its key, else
// (KIP-480) one that changes with each batch.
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
		return int(PartitionFor(r.Key[:max(0, len(r.Key)-int(r.LeaderEpoch))], int32(n))) // see recordLane.Append
	}
	return t.sticky.Partition(r, n)
}

func (t *topicPartitioner) OnNewBatch() {
	t.sticky.(kgo.TopicPartitionerOnNewBatch).OnNewBatch()
}
