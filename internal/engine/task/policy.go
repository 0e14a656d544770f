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

// failedReason begins the reason for which a policy drops a record; the stage follows.
const failedReason = "failed: "

// Failed reports whether records failed, and a policy went on without them.
func (d Drop) Failed() bool { return strings.HasPrefix(d.Reason, failedReason) }

// maxBackoff bounds the wait before a record is tried again.
const maxBackoff = 30 * time.Second

// failed applies the policy of a node, or the application's for the stage.
func (t *Task) failed(n *plan.Node, stage plan.Stage, try int, cause error) (again bool, _ error) {
	if e, ok := errors.AsType[*RecordError](cause); ok {
		return false, e // a policy has seen it
	}
	if errors.Is(cause, schemabinding.ErrUnavailable) {
		return false, t.recordError(n, stage, cause) // the record may be good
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
		if err := t.bury(p.Topic, e); err != nil {
			e.Err = errors.Join(e.Err, fmt.Errorf("write the dead letter: %w", err))
			return false, e
		}
	default:
		return false, e
	}
	t.wentOn(n, p, e)
	return false, nil
}

// policyOf is the policy for failures of n.
func (t *Task) policyOf(n *plan.Node, stage plan.Stage) *plan.Policy {
	if n.Policy != nil {
		return n.Policy
	}
	return &t.cfg.Policies[stage]
}

// LongestWait is how long, in ms, a record may wait between its tries, up to a limit.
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

// panicked applies the policy to a panic at the node that t.at tells. A panic is not
// tried again: what was done before it would be done twice.
func (t *Task) panicked(v any) error {
	n := t.nodes[t.at.Node]
	_, err := t.failed(n, t.stageOf(n), 0, t.panics.describe(v))
	return err
}

// stageOf is what a node does while a function of the program runs in it.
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

// asRecordError makes an error that no policy has seen, such as that of a store, one that
// tells its place.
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

// turnedDown applies the policy for records that cannot be written to one that a broker has
// refused. The record that it was made from is not known any more, so that the dead letter is
// the refused one. It runs on any goroutine, and what it gives on the task's.
func (t *Task) turnedDown(n *plan.Node, r Refused) (then func() error, _ error) {
	p := &t.cfg.Policies[plan.Producing]
	if n.Policy != nil {
		p = n.Policy
	}
	e := &RecordError{
		Task: t.id, Topic: r.Partition.Topic, Partition: r.Partition.Num, Offset: -1, Node: Describe(n), Stage: plan.Producing,
		Err: fmt.Errorf("the broker refuses the record with key %q and time %s for %s: %w", r.Record.Key[:min(len(r.Record.Key), 100)],
			time.UnixMilli(r.Record.Timestamp).UTC().Format(time.RFC3339), r.Partition, r.Err),
	}
	if p.Action == plan.Fail {
		return nil, e
	}
	return func() error {
		if p.Action == plan.DeadLetter {
			if err := t.buryRaw(p.Topic, &r.Record, e); err != nil {
				e.Err = errors.Join(e.Err, fmt.Errorf("write the dead letter: %w", err))
				return e
			}
		}
		t.wentOn(n, p, e)
		return nil
	}, nil
}

// wentOn counts and tells a record that a policy goes on without.
func (t *Task) wentOn(n *plan.Node, p *plan.Policy, e *RecordError) {
	t.failure = e
	t.drop(n, failedReason+e.Stage.String(), 1)
	if p.Action == plan.DeadLetter {
		e.DeadLetter = p.Topic
	}
	if t.cfg.Report != nil {
		t.cfg.Report(e)
	}
}
