// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

// BeginSeal starts a commit by running the commit hooks. These are functions with which operators emit the updates that
// they have held back. BeginSeal does not wait for the calls of concurrent operators (see [orderingQueues]).
//
// The task takes no record until [Task.Seal] completes the preparation. Seal blocks only while [Task.Busy] is true.
func (t *Task) BeginSeal() error {
	if t.sealing {
		return nil
	}
	t.sealing = true
	t.updateTracer()
	t.scope.leaveRecord()
	if t.queues != nil {
		t.queues.quota.begin()
	}
	for _, h := range t.hooks {
		if err := t.caller.runInOrder(h.node, h.run); err != nil {
			return fmt.Errorf("task %s: commit: %w", t.id, err)
		}
	}
	return nil
}

// Sealing reports whether the task is between BeginSeal and Seal.
func (t *Task) Sealing() bool { return t.sealing }

// WantsCommit reports whether the task takes no more records before a commit.
func (t *Task) WantsCommit() bool {
	return t.queues != nil && len(t.queues.quota.ops) > 0 && t.path.count-t.queues.quota.from >= t.queues.quota.records
}

// A quota limits the records between two commits. It is needed if a commit hook emits into a concurrent operator. Each
// changed row then causes a call at the commit, and these calls could outlast a transaction or a rebalance.
type quota struct {
	ops     []*concurrentOp // the concurrent operators downstream of commit hooks
	made    []int64         // their call counts before the hooks ran
	from    int64           // the task's record count at the last commit
	records int64
}

func newQuota(hooks []hook, steps []*concurrentOp) quota {
	q := quota{records: Never}
	for _, s := range steps {
		if slices.ContainsFunc(hooks, func(h hook) bool { return h.node != s.node && slices.Contains(s.node.Upstream(), h.node) }) {
			q.ops, q.made = append(q.ops, s), append(q.made, 0)
			q.records = min(q.records, int64(s.depth*s.node.Calls.Limit))
		}
	}
	return q
}

func (q *quota) begin() {
	for i, s := range q.ops {
		q.made[i] = s.made
	}
}

// end adjusts the quota so that the calls of one commit take about workHorizon.
func (q *quota) end(records int64) {
	taken := records - q.from
	q.from, q.records = records, max(q.records, 2*taken)
	for i, s := range q.ops {
		calls, limit := s.made-q.made[i], int64(s.node.Calls.Limit)
		if calls > limit {
			work := time.Duration(calls) * s.mean
			q.records = max(limit, int64(min(float64(q.records), float64(taken*limit)*workHorizon.Seconds()/work.Seconds())))
		}
	}
}

// A hook is a function that an operator has registered with its task.
type hook struct {
	node *plan.Node
	run  func() error
}
