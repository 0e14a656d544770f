// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// A backlog has the records that were unread when an input got more partitions, each in the partition that its key has now.
// It stands in for the input until it is read to its end. Nothing is appended to it while the application runs.

// findLive finds the inputs that records are taken from.
func (t *Task) findLive() {
	waits := map[string]bool{}
	for _, in := range t.inputs {
		if in.backlog && !in.spent {
			waits[in.shown] = true
		}
	}
	t.live = slices.DeleteFunc(slices.Clone(t.inputs), func(in *input) bool { return in.spent || waits[in.topic] })
}

// currentOf describes a record of an input to the steps. Offsets of a backlog can't be compared with those of its topic.
func (t *Task) currentOf(in *input, r *plan.Raw) plan.Current {
	return plan.Current{Topic: in.shown, Partition: t.id.Partition, Raw: r, Fetched: in.fetched, Again: in.backlog}
}
