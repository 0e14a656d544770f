// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// env is the view that operators have of their task. [plan.Env] documents its methods, each of which passes the call on
// to one part of the task.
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
	return e.open(sink, sink.Topic, AnyPartition)
}

func (e env) OutputTo(sink *plan.Node, topic string) plan.Output {
	return e.open(sink, topic, AnyPartition)
}

func (e env) Partitions(sink *plan.Node) int32 {
	if out, ok := e.t.cfg.Out.(SinkOutputs); ok {
		return out.Partitions(sink.Topic)
	}
	return 1
}

func (e env) OutputAt(sink *plan.Node, partition int32) plan.Output {
	return e.open(sink, sink.Topic, partition)
}

func (e env) Tombstones(source, target *plan.Node) any {
	return e.t.graph.edgeTo(source, target, target.Delete(e, e.t.graph.edges(target)))
}

func (e env) Current() *plan.Current { return &e.t.scope.current }

func (e env) Drop(n *plan.Node, reason string) { e.DropMany(n, reason, 1) }

func (e env) DropMany(n *plan.Node, reason string, count int) {
	e.t.drops.add(n, reason, int64(count))
	e.t.scope.explain(n, plan.Dropped, reason)
}

func (e env) DropLate(n *plan.Node, by int64) {
	e.t.drops.add(n, Late, 1).lateness.add(by)
	if e.t.follow != nil {
		e.t.follow.Late(n, fmt.Sprintf("it is %v too late, and is dropped", plan.Ms(by)))
	}
}

func (e env) Aside(n *plan.Node) {
	if e.t.follow != nil {
		e.t.follow.Late(n, "it goes to the stream of late records")
	}
	e.t.drops.lateRouted[n]++
	e.t.drops.lateRoutedTotal++
}

func (e env) AtCommit(n *plan.Node, fn func() error) {
	e.t.hooks = append(e.t.hooks, hook{n, fn})
}

func (e env) StreamTime() int64 { return e.t.streams.running.now }

func (e env) WallTime() int64 { return e.t.wall.now }

func (e env) EmitInterval() int64 { return e.t.cfg.EmitInterval }

func (e env) Observed(n *plan.Node) *int64 { return e.t.saved.observed(n.Name) }

func (e env) Watermark(n *plan.Node) plan.Watermark {
	return e.t.order.watermark(n)
}

func (e env) Retime() { e.t.order.retime(e.t.order.instant.Stage) }

func (e env) AtTime(n *plan.Node, next func() int64, run func(int64) error) {
	e.t.clocks.timed = append(e.t.clocks.timed, timed{n, next, run, e.Watermark(n)})
}

func (e env) AtFinish(n *plan.Node, run func() error) {
	e.t.clocks.atFinish = append(e.t.clocks.atFinish, hook{n, run})
}

func (e env) Finishing() bool {
	return e.t.end.step >= ending.Finishing || e.t.end.finished > 0 || e.t.end.byOwner
}

func (e env) Clock(n *plan.Node, run func(int64) error) *plan.Clock {
	c := &plan.Clock{Now: plan.NoTime, Due: Never, Run: run, Node: n, Watermark: e.Watermark(n)}
	e.t.clocks.all = append(e.t.clocks.all, c)
	e.AtTime(n, func() int64 { return c.Due }, c.Ring)
	return c
}

func (e env) Schedule(n *plan.Node, s plan.Schedule, fn func(int64) error) func() {
	return e.t.puncts.schedule(n, s, fn)
}

func (e env) At() *plan.At { return &e.t.scope.at }

func (e env) Failed(n *plan.Node, stage plan.Stage, try int, err error) (bool, error) {
	return e.t.policy.failed(n, stage, try, err)
}

func (e env) Ends(n *plan.Node) bool {
	return e.t.policy.of(n, failureStage(n)).Action == plan.Fail
}

func (e env) Panicked(v any) error { return e.t.policy.panicked(v) }
