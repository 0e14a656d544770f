// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"fmt"

	"github.com/millrace/millrace/internal/plan"
)

// This file shows records to the [plan.Tracer] of a task. A wrapper around each entry would cost a call and a copy of
// the record, also while nobody follows a key. So each entry begins with a branch instead:
//
//	self = func(r Record) error {
//		if here.Diverts() {
//			return here.Trace(r, self)
//		}

// Diverts reports whether the entry must return the result of [Place.Trace] instead of processing its record.
func (p Place) Diverts() bool { return p.at.Diverts() }

// Trace shows the tracer that the node gets r, and processes r by calling the node's entry, self, again.
func (p Place) Trace(r Record, self Entry) error {
	p.at.Tracer.Enter(p.node, traced(r))
	return p.traceCall(r, self)
}

// TraceSend is Trace for an entry that passes the node's results on to its children.
func (p Place) TraceSend(r Record, self Entry) error {
	p.at.Tracer.Send(p.node, traced(r))
	return p.traceCall(r, self)
}

func (p Place) traceCall(r Record, self Entry) (err error) {
	returned := false
	defer func() { p.at.Tracer.Leave(returned, err) }()
	err = self(r)
	returned = true
	return err
}

func traced(r Record) plan.Traced {
	t := plan.Traced{Key: r.Key, Value: r.Value, Timestamp: r.Timestamp}
	if p, ok := r.Old.(*Partial); ok {
		t.Combined = p.Records
	}
	return t
}

// Tracing reports whether somebody follows a key. Check it before any work for an explanation.
func (p Place) Tracing() bool { return p.at.Tracer != nil }

// Explain reports what the node does with its current record. It does nothing unless somebody follows a key.
func (p Place) Explain(outcome plan.Outcome, text string) {
	if p.at.Tracer != nil {
		p.explain(outcome, text)
	}
}

//go:noinline
func (p Place) explain(outcome plan.Outcome, text string) {
	p.at.Tracer.Explain(p.node, plan.Note{Outcome: outcome, Text: text})
}

// The following methods may be called only if Tracing returns true. They are not inlined, so that their code is not
// compiled again for each instance of a generic operator.

// ExplainWindow is Explain with the window that the record has missed.
//
//go:noinline
func (p Place) ExplainWindow(outcome plan.Outcome, text string, window plan.Missed) {
	p.at.Tracer.Explain(p.node, plan.Note{Outcome: outcome, Text: text, Window: &window})
}

// NoRow reports that a global table has no row for the key that the argument points to.
//
//go:noinline
func (p Place) NoRow(table *plan.Store, key any) {
	p.at.Tracer.Explain(p.node, plan.Note{Outcome: plan.Unmatched, Text: fmt.Sprintf("the global table %q has no row for the key", table.Name), Key: key})
}

// Waits reports that the node holds r back before r has reached the node's entry.
func (p Place) Waits(r Record, why string) {
	p.at.Tracer.Enter(p.node, traced(r))
	p.explain(plan.Deferred, why)
	p.at.Tracer.Leave(true, nil)
}

// A shownChange is a [Change] as a trace shows it.
type shownChange struct {
	Old any `json:"old"`
	New any `json:"new"`
}
