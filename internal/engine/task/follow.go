// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/task/keytrace"
	"github.com/millrace/millrace/internal/plan"
)

// updateTracer makes the task report to the traces that are open now. It is called only at the start of a call of the
// owner, when no operator is running.
func (t *Task) updateTracer() {
	open := t.cfg.Follow.Open()
	switch {
	case open == nil:
		t.follow, t.scope.at.Tracer = nil, nil
	case t.follow == nil || t.follow.Traces() != open:
		t.follow = keytrace.NewTracer(open, keytrace.Task{
			ID: t.id.String(), Current: &t.scope.current, Committing: &t.sealing,
			Running: func() *plan.Node { return t.policy.nodes[t.scope.at.Node] },
			EmitsAtCommit: func(n *plan.Node) bool {
				return slices.ContainsFunc(t.hooks, func(h hook) bool { return h.node == n })
			},
		})
		t.scope.at.Tracer = t.follow
	}
}

// tracer returns the task's tracer, or nil while nobody follows a key.
func (sp *scope) tracer() *keytrace.Tracer {
	tracer, _ := sp.at.Tracer.(*keytrace.Tracer)
	return tracer
}

// explain reports what n does with its current record, if somebody follows a key.
func (sp *scope) explain(n *plan.Node, outcome plan.Outcome, text string) {
	if sp.at.Tracer != nil {
		sp.at.Tracer.Explain(n, plan.Note{Outcome: outcome, Text: text})
	}
}

// consequence describes for a trace what the error policy p has decided.
func consequence(p *plan.Policy, again bool, err error) string {
	switch {
	case again:
		return "the record is tried again"
	case err != nil:
		return "the task stops"
	case p.Action == plan.DeadLetter:
		return fmt.Sprintf("the record goes to the dead-letter topic %q", p.Topic)
	}
	return "the record is skipped"
}
