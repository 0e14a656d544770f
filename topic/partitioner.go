// SPDX-License-Identifier: Apache-2.0

package topic

import "github.com/millrace/millrace/internal/kafka/partitioning"

// A Partitioner identifies the hash with which the producers of a topic map keys to partitions. An application detects
// Murmur2, CRC32 and FNV1a from the keys that it consumes. To declare the partitioner, use the option
// kstream.PartitionedBy or ktable.PartitionedBy.
type Partitioner string

// The partitioners.
const (
	// Murmur2 is the default of Kafka's Java clients, franz-go and KafkaJS. Millrace produces with it.
	Murmur2 = Partitioner(partitioning.Murmur2)
	// CRC32 is the default of librdkafka, and so of kcat and of Confluent's clients for Go, Python and .NET.
	CRC32 = Partitioner(partitioning.CRC32)
	// FNV1a is the default of Sarama, and the Hash balancer of kafka-go.
	FNV1a = Partitioner(partitioning.FNV1a)
	// Custom is any other partitioner. The placement of keys is not checked. The producers must put equal keys into the
	// same partition, also across topics that are joined.
	Custom = Partitioner(partitioning.Custom)
)
