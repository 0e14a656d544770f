// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// failedReason is the prefix of the drop reason for records that an error policy skips. The processing stage follows
// it.
const failedReason = "failed: "

// Failed reports whether the records were dropped by an error policy after a failure.
func (d Drop) Failed() bool { return strings.HasPrefix(d.Reason, failedReason) }

// maxBackoff bounds the wait before a record is tried again.
const maxBackoff = 30 * time.Second

// failed applies the error policy to a failure of n. It reports whether to try the record again.
func (t *Task) failed(n *plan.Node, stage plan.Stage, try int, cause error) (again bool, _ error) {
	if e, ok := errors.AsType[*RecordError](cause); ok {
		return false, e // a policy has already been applied
	}
	if errors.Is(cause, schemabinding.ErrUnavailable) {
		return false, t.recordError(n, stage, cause) // the record itself may be valid
	}
	p := t.policyOf(n, stage)
	if try > 0 && try <= p.Retries {
		err := t.pause(p, try)
		if err == nil {
			return true, nil
		}
		cause = errors.Join(err, cause)
		p = &plan.Policy{}
	}
	e := t.recordError(n, stage, cause)
	switch p.Action {
	case plan.Skip:
	case plan.DeadLetter:
		if err := t.sendDeadLetter(p.Topic, e); err != nil {
			e.Err = errors.Join(e.Err, fmt.Errorf("write the dead letter: %w", err))
			return false, e
		}
	default:
		return false, e
	}
	t.noteSkipped(n, p, e)
	return false, nil
}

// policyOf returns the error policy of n, or else the application's policy for the processing stage.
func (t *Task) policyOf(n *plan.Node, stage plan.Stage) *plan.Policy {
	if n.Policy != nil {
		return n.Policy
	}
	return &t.cfg.Policies[stage]
}

// LongestWait returns the total time, in ms, that a record may wait between its attempts, capped at limit.
func LongestWait(p *plan.Policy, limit int64) int64 {
	wait := int64(0)
	for try := 1; p != nil && p.BackoffMs > 0 && try <= p.Retries && wait < limit; try++ {
		wait += backoffMs(p, try)
	}
	return min(wait, limit)
}

func backoffMs(p *plan.Policy, try int) int64 {
	return backoff.Exponential{First: time.Duration(p.BackoffMs) * time.Millisecond, Max: maxBackoff}.Delay(try).Milliseconds()
}

func (t *Task) pause(p *plan.Policy, try int) error {
	if t.cfg.Pause == nil || p.BackoffMs <= 0 {
		return nil
	}
	return t.cfg.Pause(backoffMs(p, try))
}

// panicked applies the error policy to a panic in the running node, t.at. A panic is not retried, because the work
// before it would be done twice.
func (t *Task) panicked(v any) error {
	n := t.nodes[t.at.Node]
	_, err := t.failed(n, t.stageOf(n), 0, t.panics.describe(v))
	return err
}

// stageOf returns the processing stage that applies when user code fails in a node.
func (t *Task) stageOf(n *plan.Node) plan.Stage {
	switch n.Kind {
	case plan.Source:
		return plan.Decoding
	case plan.Sink:
		return plan.Producing
	default:
		return plan.Processing
	}
}

// asRecordError adds the record and the operator to an error that no policy has handled, such as a store error.
func (t *Task) asRecordError(err error) error {
	if _, ok := errors.AsType[*RecordError](err); ok {
		return err
	}
	n := t.nodes[t.at.Node]
	return t.recordError(n, t.stageOf(n), err)
}

func (t *Task) recordError(n *plan.Node, stage plan.Stage, err error) *RecordError {
	e := &RecordError{
		Task: t.id, Topic: t.current.Topic, Partition: t.current.Partition, Offset: -1,
		Node: Describe(n), Stage: stage, Err: err,
	}
	if t.current.Waited != nil {
		e.Topic = ""
	} else if t.current.Raw != nil {
		e.Offset = t.current.Raw.Offset
	}
	return e
}

// rejectedByBroker applies the error policy for writes to a record that a broker has rejected. The input record is
// unknown by then, so the rejected record becomes the dead letter. It may run on any goroutine; the returned function
// must run on the task's goroutine.
func (t *Task) rejectedByBroker(n *plan.Node, r Rejected) (then func() error, _ error) {
	p := &t.cfg.Policies[plan.Producing]
	if n.Policy != nil {
		p = n.Policy
	}
	e := &RecordError{
		Task: t.id, Topic: r.Partition.Topic, Partition: r.Partition.Num, Offset: -1, Node: Describe(n), Stage: plan.Producing,
		Err: fmt.Errorf("the broker rejects the record with key %q and time %s for %s: %w", r.Record.Key[:min(len(r.Record.Key), 100)],
			time.UnixMilli(r.Record.Timestamp).UTC().Format(time.RFC3339), r.Partition, r.Err),
	}
	if p.Action == plan.Fail {
		return nil, e
	}
	return func() error {
		if p.Action == plan.DeadLetter {
			if err := t.sendRawDeadLetter(p.Topic, &r.Record, e); err != nil {
				e.Err = errors.Join(e.Err, fmt.Errorf("write the dead letter: %w", err))
				return e
			}
		}
		t.noteSkipped(n, p, e)
		return nil
	}, nil
}

// noteSkipped counts and reports a record that an error policy has skipped.
func (t *Task) noteSkipped(n *plan.Node, p *plan.Policy, e *RecordError) {
	t.failure = e
	t.drop(n, failedReason+e.Stage.String(), 1)
	if p.Action == plan.DeadLetter {
		e.DeadLetter = p.Topic
	}
	if t.cfg.Report != nil {
		t.cfg.Report(e)
	}
}
