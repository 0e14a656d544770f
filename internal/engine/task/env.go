// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// env is the view that operators have of their task.
type env struct{ t *Task }

var _ plan.Env = env{}

func (e env) Store(name string) statestore.Core { return e.t.byName[name] }

func (e env) Global(name string) statestore.Core {
	if e.t.cfg.Global == nil {
		return nil
	}
	return e.t.cfg.Global(name)
}

func (e env) Output(sink *plan.Node) plan.Output {
	if sink.Stays {
		return e.OutputAt(sink, e.t.id.Partition)
	}
	return e.t.interceptedOutput(sink, sink.Topic, AnyPartition)
}

func (e env) OutputTo(sink *plan.Node, topic string) plan.Output {
	return e.t.interceptedOutput(sink, topic, AnyPartition)
}

func (e env) Partitions(sink *plan.Node) int32 {
	if out, ok := e.t.cfg.Out.(SinkOutputs); ok {
		return out.Partitions(sink.Topic)
	}
	return 1
}

func (e env) OutputAt(sink *plan.Node, partition int32) plan.Output {
	return e.t.interceptedOutput(sink, sink.Topic, partition)
}

// sinkOutput opens the output that a sink writes to, without interceptors.
func (t *Task) sinkOutput(sink *plan.Node, topic string, partition int32) plan.Output {
	out, ok := t.cfg.Out.(SinkOutputs)
	if !ok {
		return t.cfg.Out.Output(topic)
	}
	return t.clampFutureTimestamps(sink, t.stamping(sink, topic, t.output(out, Destination{
		Topic: topic, Partition: partition, KeySuffix: sink.KeySuffix,
		OnReject: func(r Rejected) (func() error, error) {
			order.Unstamp(&r.Record)
			return t.rejectedByBroker(sink, r)
		},
	})))
}

func (e env) Tombstones(source, target *plan.Node) any {
	return e.t.edgeTo(source, target, target.Delete(e, e.t.edges(target)))
}

func (e env) Current() *plan.Current { return &e.t.current }

func (e env) Drop(n *plan.Node, reason string) { e.t.drop(n, reason, 1) }

func (e env) DropMany(n *plan.Node, reason string, count int) { e.t.drop(n, reason, int64(count)) }

func (e env) DropLate(n *plan.Node, by int64) { e.t.drop(n, Late, 1).lateness.add(by) }

func (e env) Aside(n *plan.Node) {
	e.t.lateRouted[n]++
	e.t.lateRoutedTotal++
}

func (e env) AtCommit(n *plan.Node, fn func() error) {
	e.t.hooks = append(e.t.hooks, hook{n, fn})
}

func (e env) StreamTime() int64 { return e.t.stream.now }

func (e env) WallTime() int64 { return e.t.now }

func (e env) EmitInterval() int64 { return e.t.cfg.EmitInterval }

func (e env) Observed(n *plan.Node) *int64 { return e.t.observed(n.Name) }

func (e env) Watermark(n *plan.Node) plan.Watermark {
	return plan.Watermark{At: e.t.instant, TimeRule: e.t.cfg.Sub.TimeRule(n)}
}

func (e env) Retime() { e.t.retime(e.t.instant.Stage) }

func (e env) AtTime(n *plan.Node, next func() int64, run func(int64) error) {
	e.t.timed = append(e.t.timed, timed{n, next, run, e.Watermark(n)})
}

func (e env) Clock(n *plan.Node, run func(int64) error) *plan.Clock {
	c := &plan.Clock{Now: plan.NoTime, Due: Never, Run: run, Node: n, Watermark: e.Watermark(n)}
	e.t.clocks = append(e.t.clocks, c)
	e.AtTime(n, func() int64 { return c.Due }, c.Ring)
	return c
}

func (e env) Schedule(n *plan.Node, s plan.Schedule, fn func(int64) error) func() {
	return e.t.schedule(n, s, fn)
}

func (e env) At() *plan.At { return &e.t.at }

func (e env) Failed(n *plan.Node, stage plan.Stage, try int, err error) (bool, error) {
	return e.t.failed(n, stage, try, err)
}

func (e env) Ends(n *plan.Node) bool {
	return e.t.policyOf(n, e.t.stageOf(n)).Action == plan.Fail
}

func (e env) Panicked(v any) error { return e.t.panicked(v) }
