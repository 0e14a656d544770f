// SPDX-License-Identifier: Apache-2.0

package brokerproxy

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// A Product describes how another Kafka-compatible service differs from the bundled broker. The zero value changes
// nothing.
type Product struct {
	Name string
	// Versions limits the advertised request versions. If it is set, no features are advertised.
	Versions *kversion.Versions
	// ZeroTopicIDs replaces the topic ids in metadata with zeros.
	ZeroTopicIDs bool
	// Defaults replaces the reported values of topic configs that the topic does not set.
	Defaults map[string]string
	// RejectCreation returns the error for a new topic, or nil to let it through.
	RejectCreation func(replicas int16, configs map[string]string) *kerr.Error
	// RejectPolicyChange reports whether cleanup.policy may not change from one value to another.
	RejectPolicyChange func(from, to string) bool
}

// Products returns all products of this package.
func Products() []Product {
	return []Product{Redpanda(), UpgradedKafka(), MSKServerless(), ConfluentCloud()}
}

// Redpanda models Redpanda 24.3, based on its source code. It has no topic ids, keeps tombstones forever, and rejects
// even-numbered replication factors. Requests that are not listed here have the versions of Apache Kafka 2.7.
func Redpanda() Product {
	versions := kversion.V2_7_0()
	for key, last := range map[kmsg.Key]int16{kmsg.Produce: 7, kmsg.Fetch: 11, kmsg.Metadata: 8, kmsg.EndTxn: 3} {
		versions.SetMaxKeyVersion(key.Int16(), last)
	}
	return Product{
		Name: "redpanda", Versions: versions, Defaults: map[string]string{"delete.retention.ms": "-1"},
		RejectCreation: func(replicas int16, _ map[string]string) *kerr.Error {
			if replicas%2 == 0 {
				return kerr.InvalidReplicationFactor
			}
			return nil
		},
	}
}

// UpgradedKafka models Apache Kafka 3.9 on ZooKeeper with an inter.broker.protocol.version below 2.8. It advertises
// fetching by topic id, but its topics have no ids.
func UpgradedKafka() Product {
	return Product{Name: "upgraded-kafka", Versions: kversion.V3_9_0(), ZeroTopicIDs: true}
}

// MSKServerless models Amazon MSK Serverless, based on its documentation. Only seven topic configs can be set.
func MSKServerless() Product {
	allowed := []string{
		"cleanup.policy", "compression.type", "max.message.bytes", "message.timestamp.difference.max.ms", "message.timestamp.type",
		"retention.bytes", "retention.ms",
	}
	return Product{Name: "msk-serverless", RejectCreation: func(_ int16, configs map[string]string) *kerr.Error {
		for name := range configs {
			if !slices.Contains(allowed, name) {
				return kerr.InvalidConfig
			}
		}
		return nil
	}}
}

// ConfluentCloud models Confluent Cloud, based on its documentation. Segments have at least 50 MiB, and cleanup.policy
// cannot change directly from "delete" to "compact,delete".
func ConfluentCloud() Product {
	return Product{
		Name: "confluent-cloud",
		RejectCreation: func(_ int16, configs map[string]string) *kerr.Error {
			if n, err := strconv.Atoi(configs["segment.bytes"]); err == nil && n < 50<<20 {
				return kerr.PolicyViolation
			}
			return nil
		},
		RejectPolicyChange: func(from, to string) bool { return from == "delete" && to == "compact,delete" },
	}
}
