// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// inheritedRewind returns the [task.Rewind] with which a task starts if it has not committed yet. A reset commits the
// Rewind only for the application's input topics, so a task that reads a repartition topic takes it from those.
func (so *startOffsets) inheritedRewind(ctx context.Context, sub *plan.Sub, found map[kafkaio.Partition]startOffset) (task.Rewind, error) {
	if !slices.ContainsFunc(slices.Collect(maps.Keys(found)), func(p kafkaio.Partition) bool { return !found[p].committed && sub.ReadsBack(p.Topic) }) {
		return task.Rewind{}, nil
	}
	var firsts []kafkaio.Partition // every partition has the same Rewind
	for _, source := range sub.Origins() {
		for _, topic := range so.topics.Load().Matches.Of(source) {
			firsts = append(firsts, kafkaio.Partition{Topic: topic})
		}
	}
	if len(firsts) == 0 {
		return task.Rewind{}, nil
	}
	committed, err := so.cluster.LastCommitted(ctx, firsts)
	origins := map[string]task.Origin{}
	for p, at := range committed {
		origins[p.Topic] = task.Origin{Metadata: at.Metadata}
	}
	return task.InheritedRewind(origins), err
}
