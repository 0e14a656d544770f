// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"

	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
)

// Find implements [Cluster].
func (k *Kafka) Find(ctx context.Context, p Partition, offset int64) (topicidentity.Finding, error) {
	for try := 1; ; try++ {
		found, err := topicidentity.Find(ctx, k.reads, p.Topic, p.Num, offset)
		if !retriable(err) || wait(ctx, try) != nil {
			return found, err
		}
	}
}

// WitnessOf returns the offset and checksum of a record. If [Cluster.Find] later finds a different record at that
// offset, the topic was recreated or truncated.
func WitnessOf(r *plan.Raw) topicidentity.Record {
	return topicidentity.Of(r.Offset, r.Timestamp, r.Key, r.Value, r.Headers)
}

// HasID reports whether the cluster has an id for the topic. Without an id, a position needs a [topicidentity.Record]
// to detect that the topic was recreated.
func (t Topic) HasID() bool { return t.ID != [16]byte{} }
