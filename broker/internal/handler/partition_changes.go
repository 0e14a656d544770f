// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"

	"github.com/millrace/millrace/broker/internal/meta"
)

// A partitionChange is a requested change of one partition, with its outcome.
type partitionChange struct {
	topicPartition
	// decide returns the partition's new metadata record.
	decide func(m *meta.Image, old meta.Partition) (meta.Partition, error)
	err    error
}

// changePartitions commits the valid changes atomically, and sets the error of each change. Its last argument builds
// the error for a partition that does not exist. On a single broker, a valid change has no effect.
func (h *clusterAPI) changePartitions(ctx context.Context, changes []partitionChange, missing func(p topicPartition, hasTopic bool) error) {
	err := h.meta.Change(ctx, func(m *meta.Image) (records []meta.Record, _ error) {
		for i := range changes {
			c := &changes[i]
			t, ok := m.Topics.Get(c.topic)
			if !ok || c.partition < 0 || c.partition >= t.Partitions {
				c.err = missing(c.topicPartition, ok)
				continue
			}
			if h.cluster == nil {
				_, c.err = c.decide(m, m.Alone(&t, c.partition, h.nodeID))
				continue
			}
			old, _ := m.Partition(meta.PartitionID{Topic: t.ID, Index: c.partition})
			var next meta.Partition
			if next, c.err = c.decide(m, old); c.err != nil {
				continue
			}
			after, err := m.Apply(next) // the request may name the partition again
			if err != nil {
				return nil, err
			}
			m, records = after, append(records, next)
		}
		return records, nil
	})
	for i := range changes {
		changes[i].err = cmp.Or(changes[i].err, err)
	}
}
