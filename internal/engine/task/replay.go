// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/plan"
)

// ErrNoReplay is wrapped by errors for a dead letter that cannot be processed again.
var ErrNoReplay = errors.New("the dead letter can't be replayed")

// A replayer processes dead letters again: records that failed earlier and were written to a dead-letter topic. For
// each letter it builds a copy of the operators between the source and the operator that failed.
type replayer struct {
	env          plan.Env // for building the copies
	id           assign.TaskID
	interceptors []Interceptor
	graph        *graph
	scope        *scope
	order        *eventOrder
	inputs       *Inputs
	keys         *keyChecks
	sinks        *sinks
	policy       *errorPolicy
	queues       *orderingQueues // may be nil
}

// Replay processes a dead letter again. Only the operators on the path from the source to the failed operator, and the
// operators downstream of the failed one, receive the record. Event time does not advance. If the record fails again,
// the same error policies apply. The task must be neither [Task.Sealing] nor [Task.Unfinished].
func (t *Task) Replay(l Letter) error {
	t.updateTracer()
	return t.replayer.replay(l)
}

func (re *replayer) replay(l Letter) error {
	n, err := re.graph.findOperator(l.Step)
	if err != nil {
		return err
	}
	if n.Kind == plan.Sink && l.Record.Offset < 0 {
		r := &l.Record
		return re.sinks.open(n, l.From.Topic, l.From.Num)(r.Key, r.Value, r.Timestamp, r.Headers)
	}
	in, source, err := re.inputTo(n, l.From.Topic)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoReplay, err)
	}
	for _, c := range re.keys.all {
		if c.node == source && c.topic == l.From.Topic {
			in = c.guard(in)
		}
	}
	if err := re.queues.settle(); err != nil { // the dead letter must not overtake queued records
		return err
	}
	if err := re.rerun(in, source, l); err != nil {
		return err
	}
	return re.queues.settle()
}

// rerun runs a dead letter through an input that was built for it.
func (re *replayer) rerun(in plan.Input, source *plan.Node, l Letter) (err error) {
	re.scope.current = plan.Current{Topic: l.From.Topic, Partition: l.From.Num, Raw: &l.Record, Again: true}
	if r := newReadChain(re.interceptors, &re.policy.panics, re.id.Partition, source, l.From.Topic); r != nil {
		re.scope.current.Fetched = []plan.Raw{l.Record}
		l.Record, in = r.intercept(re.scope.current.Fetched)[0], r.guard(in)
	}
	defer func() {
		if v := recover(); v != nil {
			err = re.policy.panicked(v)
		}
		re.scope.leaveRecord()
	}()
	defer re.order.leave()()
	re.scope.at.Resume(int32(source.ID))
	before := plan.PartitionTime{Event: -1, Stamp: -1}
	if own := re.inputs.byTopic[l.From.Topic]; own != nil {
		before = own.partitionTime()
	}
	if _, err := in.Decode(&l.Record, before); err != nil {
		_, err = re.policy.failed(source, plan.Decoding, 0, err)
		return err
	}
	re.scope.at.Enter(int32(source.ID))
	if err := in.Run(); err != nil {
		return re.policy.asRecordError(err)
	}
	return nil
}

// Describes reports whether a description from [Describe] refers to n, ignoring the name of the topology.
func Describes(description string, n *plan.Node) bool {
	return plan.WithoutTopology(description) == plan.WithoutTopology(Describe(n))
}

// inputTo builds an input whose records follow only the path to n.
func (re *replayer) inputTo(n *plan.Node, topic string) (in plan.Input, source *plan.Node, err error) {
	path, err := re.graph.pathTo(n, topic)
	if err != nil {
		return in, nil, err
	}
	lasting := false
	env := replayEnv{re.env, &lasting}
	next := re.graph.entries[n]
	for i := len(path) - 2; i > 0; i-- {
		step := path[i]
		if len(step.Stores) > 0 {
			return in, nil, fmt.Errorf("%s is upstream of the operator that failed, and its state has the record already", Describe(step))
		}
		if step.Op == "peek" { // it has already seen the record
			continue
		}
		if next, err = step.Make(env, re.graph.only(step, path[i+1:], next)); err != nil {
			return in, nil, fmt.Errorf("%s: %w", Describe(step), err)
		}
	}
	source = path[0]
	outs := re.graph.outs[source]
	if len(path) > 1 {
		outs = re.graph.only(source, path[1:], next)
	}
	if in, err = source.Input(env, outs); err == nil && lasting {
		err = errors.New("an operator upstream of the one that failed keeps timers, and has the record already")
	}
	return in, source, err
}

// replayEnv detects operators that register callbacks which outlive a record.
type replayEnv struct {
	plan.Env
	lasting *bool
}

func (e replayEnv) AtCommit(*plan.Node, func() error) { *e.lasting = true }

func (e replayEnv) AtTime(*plan.Node, func() int64, func(int64) error) { *e.lasting = true }

func (e replayEnv) AtPause(*plan.Node, func() bool, func() error) { *e.lasting = true }

func (e replayEnv) Clock(n *plan.Node, run func(int64) error) *plan.Clock {
	*e.lasting = true
	return &plan.Clock{Now: plan.NoTime, Due: Never, Run: run, Node: n, Watermark: e.Watermark(n)}
}

func (e replayEnv) Schedule(*plan.Node, plan.Schedule, func(int64) error) func() {
	*e.lasting = true
	return func() {}
}
