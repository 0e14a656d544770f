// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// A backlog is a topic that holds the records that were still unread when an input topic got more partitions. Each
// record is in the partition that its key maps to under the new count. The task reads the backlog to its end before it
// reads the input topic. Nothing is appended to a backlog while the application runs.

// findLive updates the list of inputs that the task takes records from.
func (t *Task) findLive() {
	waits := map[string]bool{}
	for _, in := range t.inputs {
		if in.backlog && !in.exhausted {
			waits[in.shownTopic] = true
		}
	}
	t.live = slices.DeleteFunc(slices.Clone(t.inputs), func(in *input) bool { return in.exhausted || waits[in.topic] })
}

// currentOf describes a record of an input for the operators. A backlog's offsets are not comparable with the offsets
// of the original topic.
func (t *Task) currentOf(in *input, r *plan.Raw) plan.Current {
	return plan.Current{Topic: in.shownTopic, Partition: t.id.Partition, Raw: r, Fetched: in.fetched, Again: in.backlog}
}
