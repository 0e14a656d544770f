// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"
)

// A backlog is a topic that holds the records that were still unread when an input topic got more partitions. Each
// record is in the partition that its key maps to under the new count. The task reads the backlog to its end before it
// reads the input topic. Nothing is appended to a backlog while the application runs.

// findLive updates the list of inputs that the task takes records from.
func (ins *Inputs) findLive() {
	waits := map[string]bool{}
	for _, in := range ins.all {
		if in.backlog && !in.exhausted {
			waits[in.shownTopic] = true
		}
	}
	ins.live = slices.DeleteFunc(slices.Clone(ins.all), func(in *input) bool { return in.exhausted || waits[in.topic] })
}
