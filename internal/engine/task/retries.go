// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

// Retrying holds the owner's callbacks for operators that postpone failed records and retry them later. Each function
// may be nil.
type Retrying struct {
	// Report is called for each failure that postpones a record.
	Report func(e *RecordError, wait time.Duration)
	// Overdue reports whether the task should return to its owner. since is the wall-clock time that the owner last
	// gave the task.
	Overdue func(since int64) bool
	// MaxRow implements MaxRow of [plan.Retries].
	MaxRow func(store string) int
}

// RetryCounts holds the statistics of an operator that retries later, in one task.
type RetryCounts struct {
	Waiting   int64 // records that have failed, or wait behind one that has
	Postponed int64 // failures that postponed a record, since the task started
}

// Retries returns the statistics by operator, or nil if no operator retries later. Any goroutine may call it.
func (t *Task) Retries() map[string]RetryCounts {
	if len(t.retries) == 0 {
		return nil
	}
	all := map[string]RetryCounts{}
	for _, r := range t.retries {
		step := Describe(r.node)
		all[step] = RetryCounts{all[step].Waiting + r.waiting.Load(), all[step].Postponed + r.postponed.Load()}
	}
	return all
}

// retries implements [plan.Retries]. It serves an operator that puts failed records into a store, and tries them again
// after a delay while other keys go on.
type retries struct {
	t                  *Task
	node               *plan.Node
	waiting, postponed atomic.Int64
}

func (e env) Retries(n *plan.Node) plan.Retries {
	r := &retries{t: e.t, node: n}
	e.t.retries = append(e.t.retries, r)
	return r
}

func (r *retries) Waiting(records int) { r.waiting.Store(int64(records)) }

func (r *retries) Postponed(cause error, wait time.Duration) {
	r.postponed.Add(1)
	if report := r.t.cfg.Retrying.Report; report != nil {
		report(r.t.policy.recordError(r.node, plan.Processing, cause), wait)
	}
}

func (r *retries) EnterAnew() (leave func()) { return r.t.order.leave() }

func (r *retries) Overdue() bool {
	overdue := r.t.cfg.Retrying.Overdue
	return r.t.blocked() || overdue != nil && overdue(r.t.wall.now)
}

func (r *retries) MaxRow(store string) int {
	if most := r.t.cfg.Retrying.MaxRow; most != nil {
		return most(store)
	}
	return math.MaxInt
}
