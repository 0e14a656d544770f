// SPDX-License-Identifier: Apache-2.0

package task

import (
	"cmp"

	"github.com/millrace/millrace/internal/plan"
)

// connect gives each part of a new task its settings, and pointers to the parts that it uses.
func (t *Task) connect() {
	var watch *stopwatch
	if t.cfg.Times != nil {
		watch = newStopwatch(t.cfg.Times, &t.scope.at)
	}
	t.connectTime()
	t.connectResults()
	t.connectGraph(watch) // sets t.queues, which the remaining parts copy
	t.connectWorkBetweenRecords()
	t.connectInputs(watch)
}

// connectTime connects the parts that know what is running, and at which time.
func (t *Task) connectTime() {
	cfg, partition := &t.cfg, t.id.Partition
	t.scope.partition, t.scope.current.Partition = partition, partition
	t.wall = wallClock{now: cfg.Now, maxAhead: cfg.MaxAhead, simulated: cfg.Instant != nil}
	t.saved = savedTimes{live: map[string]*int64{}, committed: namedTimes{}}
	t.order = eventOrder{
		instant: cmp.Or(cfg.Instant, &plan.Instant{Time: plan.NoTime}),
		sub:     cfg.Sub, partition: partition, wall: &t.wall, inputs: &t.inputs, chunks: &t.chunks.chunkProgress,
	}
}

// connectResults connects the parts that handle results and failures.
func (t *Task) connectResults() {
	cfg := &t.cfg
	t.drops = DropCounts{counts: map[drop]*dropCount{}, lateRouted: map[*plan.Node]int64{}}
	t.outputs = topicOutputs{out: cfg.Out, retentionOf: cfg.Retention, wall: &t.wall}
	if cfg.End != nil {
		t.outputs.written = map[string]*int64{}
	}
	t.policy = errorPolicy{
		nodes: map[int32]*plan.Node{}, letters: deadLetters{outputs: &t.outputs, byTopic: map[string]plan.Output{}},
		id: t.id, policies: &cfg.Policies, pause: cfg.Pause, report: cfg.Report,
		scope: &t.scope, streams: &t.streams, drops: &t.drops,
	}
	t.sinks = sinks{sub: cfg.Sub, interceptors: cfg.Interceptors, outputs: &t.outputs, policy: &t.policy, order: &t.order, wall: &t.wall, end: &t.end}
}

// connectGraph connects the graph, and the ordering queues if it has concurrent operators.
func (t *Task) connectGraph(watch *stopwatch) {
	if len(t.cfg.Sub.Concurrent()) > 0 {
		t.queues = newOrderingQueues(&t.cfg, queueEnv{
			scope: &t.scope, wall: &t.wall, streams: &t.streams, order: &t.order, policy: &t.policy, caller: &t.caller,
			path: &t.path, puncts: &t.puncts, timers: &t.timers, merge: &t.merge, watch: watch,
		})
	}
	t.graph = graph{sub: t.cfg.Sub, outs: map[*plan.Node][]any{}, queues: t.queues}
}

// connectWorkBetweenRecords connects the parts that call operators without a record.
func (t *Task) connectWorkBetweenRecords() {
	sub, scope, wall, streams, events := t.cfg.Sub, &t.scope, &t.wall, &t.streams, &t.order
	inputs, policy, caller, chunks, queues := &t.inputs, &t.policy, &t.caller, &t.chunks, t.queues

	caller.scope, caller.streams, caller.policy, caller.queues = scope, streams, policy, queues
	t.chunks = chunker{scope: scope, streams: streams, inputs: inputs, caller: caller}
	if queues == nil {
		t.chunks.rows = t.cfg.ChunkRows
	}
	t.planner = chunkPlanner{sub: sub, chunks: chunks, clocks: &t.clocks, streams: streams}
	t.puncts = punctuator{wall: wall, streams: streams, caller: caller, chunks: chunks, queues: queues}
	t.timers = timerSet{
		sub: sub, partition: t.id.Partition, scope: scope, wall: wall, order: events,
		inputs: inputs, merge: &t.merge, chunks: chunks, queues: queues, policy: policy,
	}
	t.clocks = operatorClocks{
		sub: sub, scope: scope, streams: streams, order: events, inputs: inputs,
		caller: caller, chunks: chunks, puncts: &t.puncts, timers: &t.timers, queues: queues,
	}
	t.sweeps = sweeper{
		sub: sub, scope: scope, wall: wall, order: events, inputs: inputs, merge: &t.merge, caller: caller, queues: queues,
	}
	t.pauses.activeAt = t.cfg.Now
}

// connectInputs connects the parts that read and process records.
func (t *Task) connectInputs(watch *stopwatch) {
	cfg, id, scope, inputs, policy, queues := &t.cfg, t.id, &t.scope, &t.inputs, &t.policy, t.queues
	t.inputs = Inputs{
		byTopic: map[string]*input{}, id: id, rereads: queues != nil || cfg.Trace != nil,
		maxIdle: cfg.MaxIdle, sourceIdleness: cfg.SourceIdleness, confirmEvery: cfg.ConfirmEvery,
	}
	t.merge = merge{id: id, inputs: inputs, concurrent: queues != nil}
	t.picker = picker{inputs: inputs, merge: &t.merge, timers: &t.timers, path: &t.path}
	t.path = recordPath{
		app: cfg.App, id: id, trace: cfg.Trace, watch: watch,
		scope: scope, wall: &t.wall, streams: &t.streams, order: &t.order, policy: policy, drops: &t.drops,
		caller: &t.caller, chunks: &t.chunks, puncts: &t.puncts, clocks: &t.clocks, queues: queues,
	}
	t.keys = keyChecks{ruleOf: cfg.Keys, current: &scope.current, policy: policy}
	t.replayer = replayer{
		env: env{t}, id: id, interceptors: cfg.Interceptors, graph: &t.graph, scope: scope, order: &t.order,
		inputs: inputs, keys: &t.keys, sinks: &t.sinks, policy: policy, queues: queues,
	}
}
