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

// A Trace is called when a task starts to process a record, and returns the headers that the record continues with. It
// may also return the function ended, which is called once the task has finished all work that follows from the record.
// That function gets the error that ended the task, or else the record's last failure that a policy skipped.
type Trace = func(r Taken) (headers []plan.Header, ended func(err error))

// errTaskClosed ends the traces that are still open when a task closes.
var errTaskClosed = errors.New("the task has ended before the record was processed: its next owner takes the record again")

// traced processes the next record of an input. It calls the Trace before the record, and the function ended after it.
func (rp *recordPath) traced(in *input) error {
	if rp.src == 0 { // otherwise keep the failure from decoding this record earlier
		rp.policy.skipped = nil
	}
	ended, at := in.endTrace, in.done
	if in.endTrace = nil; ended == nil {
		ended = rp.beginTrace(in)
	}
	for in.done == at { // after a panic in one source, the record goes on to the next source
		err := rp.guarded(in, at+1)
		switch {
		case err == nil:
			continue
		case !errors.Is(err, errStopped):
			ended(err)
		case in.done == at:
			in.endTrace = ended
		default:
			ended(rp.policy.skipped)
		}
		return err
	}
	ended(rp.policy.skipped)
	return nil
}

// beginTrace calls the Trace for the next record of an input.
func (rp *recordPath) beginTrace(in *input) (ended func(error)) {
	r := &in.buf[in.done]
	r.Headers, ended = rp.trace(Taken{
		Application: rp.app, Task: rp.id, Topic: in.topic, Partition: rp.id.Partition, Offset: r.Offset,
		Timestamp: r.Timestamp, Key: r.Key, Value: r.Value, Headers: r.Headers,
	})
	if ended == nil {
		return func(error) {}
	}
	if rp.queues != nil {
		return rp.queues.follow(ended)
	}
	return ended
}

// A span keeps the trace of a record open while work for that record waits in the [orderingQueues].
type span struct {
	ended   func(error)
	open    int
	failure error
	listed  *list.Element // in orderingQueues.spans
}

// follow starts a span for the current record. The caller must call the result instead of the function ended.
func (l *orderingQueues) follow(ended func(error)) func(error) {
	s := &span{ended: ended, open: 1}
	l.span, s.listed = s, l.spans.PushBack(s)
	return func(err error) {
		l.span = nil
		l.leave(s, err, nil)
	}
}

// leave notes that one piece of the work for a span's record is done. The span ends with the last piece, or with an
// error in the argument fatal.
func (l *orderingQueues) leave(s *span, failure, fatal error) {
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

// endTraces ends the traces of records whose processing is incomplete when the task closes.
func endTraces(inputs []*input, queues *orderingQueues) {
	for _, in := range inputs {
		if ended := in.endTrace; ended != nil {
			in.endTrace = nil
			ended(errTaskClosed)
		}
	}
	for queues != nil && queues.spans.Len() > 0 {
		queues.leave(queues.spans.Front().Value.(*span), nil, errTaskClosed)
	}
}
