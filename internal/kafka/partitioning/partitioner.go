// SPDX-License-Identifier: Apache-2.0

// Package partitioning implements the partitioners of the common Kafka clients. It also infers which partitioner a
// topic's producers use, from the partitions in which keys are found.
package partitioning

import (
	"encoding/binary"
	"hash/crc32"
	"hash/fnv"
)

// A Partitioner is how the producers of a topic choose the partition of a key.
type Partitioner string

// The partitioners.
const (
	Murmur2 Partitioner = "murmur2" // Java's clients, franz-go, KafkaJS, and this engine
	CRC32   Partitioner = "crc32"   // librdkafka
	FNV1a   Partitioner = "fnv1a"   // Sarama, and Hash of kafka-go
	Custom  Partitioner = "custom"  // any other: it cannot be computed
)

// Known lists the partitioners that can be computed. Their order must not change, because a stored [Set] depends on it.
var Known = [...]Partitioner{Murmur2, CRC32, FNV1a}

// Partition returns the partition of a key among n partitions. An unknown partitioner counts as Murmur2.
func (p Partitioner) Partition(key []byte, n int32) int32 {
	if p == CRC32 {
		return int32(crc32.ChecksumIEEE(key) % uint32(n))
	}
	if p == FNV1a {
		sum := fnv.New32a()
		_, _ = sum.Write(key)
		signed := int32(sum.Sum32()) % n
		return max(signed, -signed)
	}
	return int32(Murmur2Hash(key) % uint32(n))
}

// Murmur2Hash returns the murmur2 hash of a key without its sign bit. Java's clients take it modulo the number of
// partitions.
func Murmur2Hash(key []byte) uint32 { return murmur2(key) & 0x7fffffff }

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
