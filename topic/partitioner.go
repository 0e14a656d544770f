// SPDX-License-Identifier: Apache-2.0

package topic

import "github.com/millrace/millrace/internal/kafka/partitioning"

// A Partitioner is how the producers of a topic choose the partition of a key. An application infers Murmur2, CRC32 and
// FNV1a from the keys that it reads. The options kstream.PartitionedBy and ktable.PartitionedBy declare one.
type Partitioner string

// The partitioners.
const (
	// Murmur2 is the default of Kafka's Java clients, franz-go and KafkaJS, and what Millrace writes with.
	Murmur2 = Partitioner(partitioning.Murmur2)
	// CRC32 is the default of librdkafka, and so of kcat and of Confluent's clients for Go, Python and .NET.
	CRC32 = Partitioner(partitioning.CRC32)
	// FNV1a is the default of Sarama, and the Hash balancer of kafka-go.
	FNV1a = Partitioner(partitioning.FNV1a)
	// Custom is any other partitioner. The keys of the topic are not checked: its producers are responsible for equal
	// keys being in one partition, also across the topics that it is joined with.
	Custom = Partitioner(partitioning.Custom)
)
