// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/plan"
)

// ErrNoReplay is wrapped by errors for a dead letter that cannot be processed again.
var ErrNoReplay = errors.New("the dead letter can't be replayed")

// Replay processes a dead letter again. Only the operators on the path from the source to the failed operator, and the
// operators downstream of the failed one, receive the record. Event time does not advance. If the record fails again,
// the same error policies apply. The task must be neither [Task.Sealing] nor [Task.Unfinished].
func (t *Task) Replay(l Letter) error {
	n, err := t.findOperator(l.Step)
	if err != nil {
		return err
	}
	if n.Kind == plan.Sink && l.Record.Offset < 0 {
		r := &l.Record
		return t.sinkOutput(n, l.From.Topic, l.From.Num)(r.Key, r.Value, r.Timestamp, r.Headers)
	}
	in, source, err := t.inputTo(n, l.From.Topic)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoReplay, err)
	}
	for _, c := range t.keyChecks {
		if c.node == source && c.topic == l.From.Topic {
			in = c.guard(in)
		}
	}
	if err := t.settle(); err != nil { // the dead letter must not overtake queued records
		return err
	}
	if err := t.rerun(in, source, l); err != nil {
		return err
	}
	return t.settle()
}

// rerun runs a dead letter through an input that was built for it.
func (t *Task) rerun(in plan.Input, source *plan.Node, l Letter) (err error) {
	t.current = plan.Current{Topic: l.From.Topic, Partition: l.From.Num, Raw: &l.Record, Again: true}
	if r := t.newReadChain(source, l.From.Topic); r != nil {
		t.current.Fetched = []plan.Raw{l.Record}
		l.Record, in = r.intercept(t.current.Fetched)[0], r.guard(in)
	}
	defer func() {
		if v := recover(); v != nil {
			err = t.panicked(v)
		}
		t.current = plan.Current{Partition: t.id.Partition}
	}()
	defer t.leaveOrder()()
	t.at.Resume(int32(source.ID))
	before := plan.PartitionTime{Event: -1, Stamp: -1}
	if own := t.byTopic[l.From.Topic]; own != nil {
		before = own.partitionTime()
	}
	if _, err := in.Decode(&l.Record, before); err != nil {
		_, err = t.failed(source, plan.Decoding, 0, err)
		return err
	}
	t.at.Enter(int32(source.ID))
	if err := in.Run(); err != nil {
		return t.asRecordError(err)
	}
	return nil
}

// Describes reports whether a description from [Describe] refers to n, ignoring the name of the topology.
func Describes(description string, n *plan.Node) bool {
	return plan.WithoutTopology(description) == plan.WithoutTopology(Describe(n))
}

// findOperator finds an operator by its description. If none matches exactly, it ignores the source location, which may
// have changed in another version of the program.
func (t *Task) findOperator(description string) (*plan.Node, error) {
	var found []*plan.Node
	for _, same := range []func(n *plan.Node) bool{
		func(n *plan.Node) bool { return Describes(description, n) },
		func(n *plan.Node) bool {
			unplaced := *n
			unplaced.Site = ""
			return Describe(&unplaced) == description[:max(0, strings.LastIndex(description, " at "))]
		},
	} {
		for _, n := range t.cfg.Sub.Nodes {
			if same(n) {
				found = append(found, n)
			}
		}
		if len(found) == 1 {
			return found[0], nil
		}
		if len(found) > 1 {
			return nil, fmt.Errorf("%w: several operators match %s", ErrNoReplay, description)
		}
	}
	return nil, fmt.Errorf("%w: the program has no operator %s any more", ErrNoReplay, description)
}

// inputTo builds an input whose records follow only the path to n.
func (t *Task) inputTo(n *plan.Node, topic string) (in plan.Input, source *plan.Node, err error) {
	path, err := t.pathTo(n, topic)
	if err != nil {
		return in, nil, err
	}
	lasting := false
	env := replayEnv{env{t}, &lasting}
	next := t.entries[n]
	for i := len(path) - 2; i > 0; i-- {
		step := path[i]
		if len(step.Stores) > 0 {
			return in, nil, fmt.Errorf("%s is upstream of the operator that failed, and its state has the record already", Describe(step))
		}
		if step.Op == "peek" { // it has already seen the record
			continue
		}
		if next, err = step.Make(env, t.only(step, path[i+1:], next)); err != nil {
			return in, nil, fmt.Errorf("%s: %w", Describe(step), err)
		}
	}
	source = path[0]
	outs := t.outs[source]
	if len(path) > 1 {
		outs = t.only(source, path[1:], next)
	}
	if in, err = source.Input(env, outs); err == nil && lasting {
		err = errors.New("an operator upstream of the one that failed keeps timers, and has the record already")
	}
	return in, source, err
}

// only returns edges for the children of a node that discard everything, except the edge to the next node of a path.
func (t *Task) only(step *plan.Node, path []*plan.Node, next any) []any {
	outs := make([]any, len(step.Children))
	for i, c := range step.Children {
		if outs[i] = next; c != path[0] {
			entry := reflect.TypeOf(t.entries[c])
			outs[i] = reflect.MakeFunc(entry, func([]reflect.Value) []reflect.Value { return []reflect.Value{reflect.Zero(entry.Out(0))} }).Interface()
		}
	}
	return outs
}

// pathTo returns the nodes from the source of a topic to n, both included.
func (t *Task) pathTo(n *plan.Node, topic string) ([]*plan.Node, error) {
	var paths [][]*plan.Node
	var walk func(path []*plan.Node)
	walk = func(path []*plan.Node) {
		at := path[len(path)-1]
		if at == n {
			paths = append(paths, slices.Clone(path))
			return
		}
		for _, c := range at.Children {
			walk(append(path, c))
		}
	}
	for _, s := range t.cfg.Sub.Sources {
		if s.Reads(topic) {
			walk([]*plan.Node{s})
		}
	}
	switch len(paths) {
	case 0:
		return nil, fmt.Errorf("records of %s do not reach %s", topic, Describe(n))
	case 1:
		return paths[0], nil
	}
	return nil, fmt.Errorf("records of %s reach %s by several paths", topic, Describe(n))
}

// replayEnv detects operators that register callbacks which outlive a record.
type replayEnv struct {
	env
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
