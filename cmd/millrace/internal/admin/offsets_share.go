// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
)

// setStartOffsets applies moves to a share group, which has start offsets instead of committed offsets.
func setStartOffsets(ctx context.Context, adm *kadm.Client, group string, moves []move) error {
	var offsets kadm.Offsets
	for _, m := range moves {
		offsets.AddOffset(m.Topic, m.Partition, m.To, -1)
	}
	resps, err := adm.AlterShareGroupOffsets(ctx, group, offsets)
	return cmp.Or(err, resps.Error())
}

// deleteStartOffsets deletes a share group's start offsets for the given partitions. Kafka deletes them only by topic,
// so the partitions must include all that have an offset in their topics.
func deleteStartOffsets(ctx context.Context, adm *kadm.Client, group string, of []topicPartition, has kadm.OffsetResponses, execute bool) error {
	named := make(map[string]int)
	for _, tp := range of {
		named[tp.Topic]++
	}
	for _, topic := range sortedKeys(named) {
		if named[topic] < len(has[topic]) {
			return fmt.Errorf("a share group's offsets can only be deleted for whole topics: name %s without partitions", topic)
		}
	}
	if !execute {
		return nil
	}
	resps, err := adm.DeleteShareGroupOffsets(ctx, group, sortedKeys(named)...)
	return cmp.Or(err, resps.Error())
}
