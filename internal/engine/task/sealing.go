// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

// BeginSeal runs the hooks of a commit, once, without waiting for calls. Until Seal the task takes no
// record. Seal does not block once the task is not [Task.Busy].
func (t *Task) BeginSeal() error {
	if t.sealing {
		return nil
	}
	t.sealing = true
	t.current = plan.Current{Partition: t.id.Partition}
	if t.lines != nil {
		t.lines.quota.begin()
	}
	for _, h := range t.hooks {
		if err := t.inTurn(h.node, h.run); err != nil {
			return fmt.Errorf("task %s: commit: %w", t.id, err)
		}
	}
	return nil
}

// endSeal blocks until all results are sent on.
func (t *Task) endSeal() error {
	if err := t.settle(); err != nil {
		return err
	}
	t.sealing = false
	if t.lines != nil {
		t.lines.quota.end(t.records)
	}
	return nil
}

// Sealing reports whether the task is between BeginSeal and Seal.
func (t *Task) Sealing() bool { return t.sealing }

// WantsCommit reports whether the task takes no more records before a commit.
func (t *Task) WantsCommit() bool {
	return t.lines != nil && len(t.lines.quota.steps) > 0 && t.records-t.lines.quota.from >= t.lines.quota.records
}

// A quota bounds the records between two commits if a step emits at a commit into a concurrent step. Nothing
// else slows such a task down, and the calls for all changed rows could outlast a transaction or a rebalance.
type quota struct {
	steps   []*step // that hooks lead to
	made    []int64 // their calls before the hooks
	from    int64   // the task's records at the last commit
	records int64
}

func newQuota(hooks []hook, steps []*step) quota {
	q := quota{records: Never}
	for _, s := range steps {
		if slices.ContainsFunc(hooks, func(h hook) bool { return h.node != s.node && slices.Contains(s.node.Upstream(), h.node) }) {
			q.steps, q.made = append(q.steps, s), append(q.made, 0)
			q.records = min(q.records, int64(s.depth*s.node.Calls.Limit))
		}
	}
	return q
}

func (q *quota) begin() {
	for i, s := range q.steps {
		q.made[i] = s.made
	}
}

// end adapts the quota, so that the calls of a commit take about the horizon.
func (q *quota) end(records int64) {
	taken := records - q.from
	q.from, q.records = records, max(q.records, 2*taken)
	for i, s := range q.steps {
		calls, limit := s.made-q.made[i], int64(s.node.Calls.Limit)
		if calls > limit {
			work := time.Duration(calls) * s.mean
			q.records = max(limit, int64(min(float64(q.records), float64(taken*limit)*horizon.Seconds()/work.Seconds())))
		}
	}
}
