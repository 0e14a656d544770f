// SPDX-License-Identifier: Apache-2.0

package task

import (
	"cmp"
	"container/list"
	"errors"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor/observe"
)

// Taken is declared in package observe, where programs can look it up.
type Taken = observe.Taken

// A Trace is called when a task begins with a record, and returns the headers that the record goes
// on with. ended, if not nil, is called once the task has done all that follows from the record. err
// is what ended the task, or the last failure at the record that a policy went on without.
type Trace = func(r Taken) (headers []plan.Header, ended func(err error))

// errLeft ends the traces of records that a task has begun when it ends.
var errLeft = errors.New("the task has ended before the record was processed: its next owner takes the record again")

// endTraces ends the traces of records that wait for portions or for calls.
func (t *Task) endTraces() {
	for _, in := range t.inputs {
		if ended := in.endTrace; ended != nil {
			in.endTrace = nil
			ended(errLeft)
		}
	}
	for t.lines != nil && t.lines.spans.Len() > 0 {
		t.lines.leave(t.lines.spans.Front().Value.(*span), nil, errLeft)
	}
}

// traced processes the next record of an input between the two calls of the Trace.
func (t *Task) traced(in *input) error {
	if t.src == 0 { // else decoding it has failed before its turn
		t.failure = nil
	}
	ended, at := in.endTrace, in.done
	if in.endTrace = nil; ended == nil {
		ended = t.begin(in)
	}
	for in.done == at { // a panic ends one source of the record, and the next one follows
		err := t.guarded(in, at+1)
		switch {
		case err == nil:
			continue
		case !errors.Is(err, errStopped):
			ended(err)
		case in.done == at:
			in.endTrace = ended
		default:
			ended(t.failure)
		}
		return err
	}
	ended(t.failure)
	return nil
}

// begin tells the Trace of the next record of an input.
func (t *Task) begin(in *input) (ended func(error)) {
	r := &in.buf[in.done]
	r.Headers, ended = t.cfg.Trace(Taken{
		Application: t.cfg.App, Task: t.id, Topic: in.topic, Partition: t.id.Partition, Offset: r.Offset,
		Timestamp: r.Timestamp, Key: r.Key, Value: r.Value, Headers: r.Headers,
	})
	if ended == nil {
		return func(error) {}
	}
	if t.lines != nil {
		return t.lines.follow(ended)
	}
	return ended
}

// A span ends the trace of a record after its last entry has left the lines.
type span struct {
	ended   func(error)
	open    int
	failure error
	listed  *list.Element // in lines.spans
}

// follow makes a span of the record in hand. It returns what is called in place of ended.
func (l *lines) follow(ended func(error)) func(error) {
	s := &span{ended: ended, open: 1}
	l.span, s.listed = s, l.spans.PushBack(s)
	return func(err error) {
		l.span = nil
		l.leave(s, err, nil)
	}
}

// leave notes that a part of a span's record is processed. fatal ends the task, and so the span.
func (l *lines) leave(s *span, failure, fatal error) {
	if s == nil || s.open == 0 {
		return
	}
	s.failure = cmp.Or(fatal, failure, s.failure)
	if s.open--; s.open == 0 || fatal != nil {
		s.open = 0
		l.spans.Remove(s.listed)
		s.ended(s.failure)
	}
}
