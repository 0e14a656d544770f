// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

// Retrying is what steps that retry later need of a task's owner. Each function may be nil.
type Retrying struct {
	// Report is told of each failure after which a record is laid aside.
	Report func(e *RecordError, wait time.Duration)
	// Overdue reports whether the owner wants to go on, which told the task the time of day since.
	Overdue func(since int64) bool
	// MaxRow is that of [plan.Retries].
	MaxRow func(store string) int
}

// RetryCounts are the figures of a step that retries later, in one task.
type RetryCounts struct {
	Waiting   int64 // records that have failed, or wait behind one that has
	Postponed int64 // failures after which a record was laid aside, since the task started
}

// Retries returns the figures by step, nil if no step retries later. Any goroutine may call it.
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

// retries implements [plan.Retries].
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
		report(r.t.recordError(r.node, plan.Processing, cause), wait)
	}
}

func (r *retries) EnterAnew() (leave func()) { return r.t.enterAnew() }

func (r *retries) Overdue() bool {
	overdue := r.t.cfg.Retrying.Overdue
	return r.t.blocked() || overdue != nil && overdue(r.t.now)
}

func (r *retries) MaxRow(store string) int {
	if most := r.t.cfg.Retrying.MaxRow; most != nil {
		return most(store)
	}
	return math.MaxInt
}
