// SPDX-License-Identifier: Apache-2.0

package keytrace

import (
	"github.com/millrace/millrace/internal/plan"
)

// Task is what a [Tracer] reads of its task.
type Task struct {
	ID            string
	Current       *plan.Current
	Committing    *bool
	Running       func() *plan.Node // see [plan.At]
	EmitsAtCommit func(*plan.Node) bool
}

// A Tracer passes the reports of one task's operators to a follower for each trace. Only the task's goroutine may use
// it.
type Tracer struct {
	traces    *Traces
	followers []*follower
}

var _ plan.Tracer = (*Tracer)(nil)

// NewTracer returns the tracer of a task for the given traces.
func NewTracer(traces *Traces, task Task) *Tracer {
	t := &Tracer{traces: traces}
	for _, trace := range *traces {
		t.followers = append(t.followers, &follower{trace: trace, task: task, keys: newKeySet(trace.keys)})
	}
	return t
}

// Traces returns the argument of [NewTracer].
func (t *Tracer) Traces() *Traces { return t.traces }

// Enter implements [plan.Tracer].
func (t *Tracer) Enter(n *plan.Node, r plan.Traced) {
	for _, f := range t.followers {
		f.enter(n, r)
	}
}

// Send implements [plan.Tracer].
func (t *Tracer) Send(n *plan.Node, r plan.Traced) {
	for _, f := range t.followers {
		f.push(frame{node: n, record: f.sent(n, r), passes: true})
	}
}

// Leave implements [plan.Tracer].
func (t *Tracer) Leave(returned bool, err error) {
	for _, f := range t.followers {
		f.leave(returned, err)
	}
}

// Explain implements [plan.Tracer].
func (t *Tracer) Explain(n *plan.Node, note plan.Note) {
	for _, f := range t.followers {
		f.explain(n, note)
	}
}

// Late reports that the current record of n is late, unless n has explained that already.
func (t *Tracer) Late(n *plan.Node, text string) {
	for _, f := range t.followers {
		if at := f.frameOf(n); at != nil && at.outcome != plan.Late {
			f.explain(n, plan.Note{Outcome: plan.Late, Text: text})
		}
	}
}

// Rejected reports that a broker has rejected a record that the sink n wrote earlier.
func (t *Tracer) Rejected(n *plan.Node, r *plan.Raw, text string) {
	for _, f := range t.followers {
		f.explainRaw(n, r, plan.Note{Outcome: plan.Failed, Text: text})
	}
}

// A Cause is a followed record whose processing continues later, from an ordering queue.
type Cause struct {
	trace  *Trace
	record *Record
}

// Causes returns the current record for each trace that follows it.
func (t *Tracer) Causes() (causes []Cause) {
	for _, f := range t.followers {
		if top := f.top(); top != nil && top.record != nil && top.record != unformatted {
			causes = append(causes, Cause{f.trace, top.record})
		}
	}
	return causes
}

// Resume reports that n continues the work for which Causes was called. Leave ends that work.
func (t *Tracer) Resume(n *plan.Node, causes []Cause) {
	for _, f := range t.followers {
		at := frame{node: n}
		for _, c := range causes {
			if c.trace == f.trace {
				at.record, at.passes = c.record, n.Calls == nil // only a concurrent operator has a result to send now
			}
		}
		f.push(at)
	}
}
