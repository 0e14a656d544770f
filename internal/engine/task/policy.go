// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// An errorPolicy decides what happens to a record that fails in an operator. The record is retried, skipped or written
// to a dead-letter topic, or the failure ends the task. The application chooses this with a [plan.Policy], for one
// operator or for a processing stage: decoding, processing or producing.
type errorPolicy struct {
	nodes   map[int32]*plan.Node // by ID
	skipped error                // the last failure that was skipped
	letters deadLetters
	panics  panics

	id       assign.TaskID
	policies *plan.Policies
	pause    func(ms int64) error // see [Config].Pause
	report   func(*RecordError)   // see [Config].Report
	scope    *scope
	streams  *streamClocks
	drops    *DropCounts
}

// failedReason is the prefix of the drop reason for records that an error policy skips. The processing stage follows
// it.
const failedReason = "failed: "

// Failed reports whether the records were dropped by an error policy after a failure.
func (d Drop) Failed() bool { return strings.HasPrefix(d.Reason, failedReason) }

// maxBackoff bounds the wait before a record is tried again.
const maxBackoff = 30 * time.Second

// failed applies the error policy to a failure of n. It reports whether to try the record again.
func (ep *errorPolicy) failed(n *plan.Node, stage plan.Stage, try int, cause error) (again bool, err error) {
	if e, ok := errors.AsType[*RecordError](cause); ok {
		return false, e // a policy has already been applied
	}
	if again, err = ep.apply(n, stage, try, cause); ep.scope.at.Tracer != nil {
		ep.scope.explain(n, plan.Failed, fmt.Sprintf("%v; %s", cause, consequence(ep.of(n, stage), again, err)))
	}
	return again, err
}

// apply is failed for a failure that no policy has seen yet.
func (ep *errorPolicy) apply(n *plan.Node, stage plan.Stage, try int, cause error) (again bool, _ error) {
	if errors.Is(cause, schemabinding.ErrUnavailable) {
		return false, ep.recordError(n, stage, cause) // the record itself may be valid
	}
	p := ep.of(n, stage)
	if try > 0 && try <= p.Retries {
		err := ep.backOff(p, try)
		if err == nil {
			return true, nil
		}
		cause = errors.Join(err, cause)
		p = &plan.Policy{}
	}
	e := ep.recordError(n, stage, cause)
	switch p.Action {
	case plan.Skip:
	case plan.DeadLetter:
		if err := ep.sendDeadLetter(p.Topic, e); err != nil {
			e.Err = errors.Join(e.Err, fmt.Errorf("write the dead letter: %w", err))
			return false, e
		}
	default:
		return false, e
	}
	ep.noteSkipped(n, p, e)
	return false, nil
}

// of returns the error policy of n, or else the application's policy for the processing stage.
func (ep *errorPolicy) of(n *plan.Node, stage plan.Stage) *plan.Policy {
	if n.Policy != nil {
		return n.Policy
	}
	return &ep.policies[stage]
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

func (ep *errorPolicy) backOff(p *plan.Policy, try int) error {
	if ep.pause == nil || p.BackoffMs <= 0 {
		return nil
	}
	return ep.pause(backoffMs(p, try))
}

// panicked applies the error policy to a panic in the running node. A panic is not retried, because the work
// before it would be done twice.
func (ep *errorPolicy) panicked(v any) error {
	n := ep.nodes[ep.scope.at.Node]
	_, err := ep.failed(n, failureStage(n), 0, ep.panics.describe(v))
	return err
}

// failureStage returns the processing stage that applies when user code fails in a node.
func failureStage(n *plan.Node) plan.Stage {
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
func (ep *errorPolicy) asRecordError(err error) error {
	if _, ok := errors.AsType[*RecordError](err); ok {
		return err
	}
	n := ep.nodes[ep.scope.at.Node]
	return ep.recordError(n, failureStage(n), err)
}

func (ep *errorPolicy) recordError(n *plan.Node, stage plan.Stage, err error) *RecordError {
	e := &RecordError{
		Task: ep.id, Topic: ep.scope.current.Topic, Partition: ep.scope.current.Partition, Offset: -1,
		Node: Describe(n), Stage: stage, Err: err,
	}
	if ep.scope.current.Waited != nil {
		e.Topic = ""
	} else if ep.scope.current.Raw != nil {
		e.Offset = ep.scope.current.Raw.Offset
	}
	return e
}

// rejectedByBroker applies the error policy for writes to a record that a broker has rejected. The input record is
// unknown by then, so the rejected record becomes the dead letter. It may run on any goroutine; the returned function
// must run on the task's goroutine.
func (ep *errorPolicy) rejectedByBroker(n *plan.Node, r Rejected) (then func() error, _ error) {
	p := ep.of(n, plan.Producing)
	e := &RecordError{
		Task: ep.id, Topic: r.Partition.Topic, Partition: r.Partition.Num, Offset: -1, Node: Describe(n), Stage: plan.Producing,
		Err: fmt.Errorf("the broker rejects the record with key %q and time %s for %s: %w", r.Record.Key[:min(len(r.Record.Key), 100)],
			time.UnixMilli(r.Record.Timestamp).UTC().Format(time.RFC3339), r.Partition, r.Err),
	}
	if p.Action == plan.Fail {
		return nil, e
	}
	return func() error {
		if p.Action == plan.DeadLetter {
			if err := ep.letters.send(p.Topic, &r.Record, e); err != nil {
				e.Err = errors.Join(e.Err, fmt.Errorf("write the dead letter: %w", err))
				return e
			}
		}
		ep.noteSkipped(n, p, e)
		if tracer := ep.scope.tracer(); tracer != nil {
			tracer.Rejected(n, &r.Record, fmt.Sprintf("the broker has rejected it: %v; %s", r.Err, consequence(p, false, nil)))
		}
		return nil
	}, nil
}

// noteSkipped counts and reports a record that an error policy has skipped.
func (ep *errorPolicy) noteSkipped(n *plan.Node, p *plan.Policy, e *RecordError) {
	ep.skipped = e
	ep.drops.add(n, failedReason+e.Stage.String(), 1)
	if p.Action == plan.DeadLetter {
		e.DeadLetter = p.Topic
	}
	if ep.report != nil {
		ep.report(e)
	}
}

// operatorError wraps a failure of n that belongs to no record. No error policy applies to it.
func (ep *errorPolicy) operatorError(n *plan.Node, err error) error {
	return &RecordError{Task: ep.id, Partition: ep.id.Partition, Offset: -1, Node: Describe(n), Stage: plan.Processing, Err: err}
}

// sendDeadLetter sends the current input record to a dead-letter topic, with the headers of KIP-1034. If there is no
// current record, it sends an empty one.
func (ep *errorPolicy) sendDeadLetter(topic string, e *RecordError) error {
	raw := ep.scope.current.AsFetched()
	if ep.scope.current.Waited != nil {
		raw = new(ep.scope.current.Waited())
	} else if raw == nil {
		raw = &plan.Raw{Timestamp: max(ep.streams.running.now, 0)}
	}
	if ep.letters.muted != nil && ep.letters.muted(raw.Timestamp) {
		return nil
	}
	return ep.letters.send(topic, raw, e)
}
