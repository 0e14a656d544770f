// SPDX-License-Identifier: Apache-2.0

package task

import (
	"cmp"

	"github.com/millrace/millrace/internal/plan"
)

// connect gives each part of a new task its settings, and pointers to the parts that it uses.
func (t *Task) connect() {
	cfg, id, sub := &t.cfg, t.id, t.cfg.Sub
	scope, wall, streams, events := &t.scope, &t.wall, &t.streams, &t.order
	inputs, policy, caller, chunks := &t.inputs, &t.policy, &t.caller, &t.chunks

	var watch *stopwatch
	if cfg.Times != nil {
		watch = newStopwatch(cfg.Times, &scope.at)
	}
	t.scope.partition, t.scope.current.Partition = id.Partition, id.Partition
	t.wall = wallClock{now: cfg.Now, maxAhead: cfg.MaxAhead, simulated: cfg.Instant != nil}
	t.saved = savedTimes{live: map[string]*int64{}, committed: namedTimes{}}
	t.drops = DropCounts{counts: map[drop]*dropCount{}, lateRouted: map[*plan.Node]int64{}}
	t.order = eventOrder{
		instant: cmp.Or(cfg.Instant, &plan.Instant{Time: plan.NoTime}),
		sub:     sub, partition: id.Partition, wall: wall, inputs: inputs, chunks: &chunks.chunkProgress,
	}

	t.outputs = topicOutputs{out: cfg.Out, retentionOf: cfg.Retention, wall: wall}
	t.policy = errorPolicy{
		nodes: map[int32]*plan.Node{}, letters: deadLetters{outputs: &t.outputs, byTopic: map[string]plan.Output{}},
		id: id, policies: &cfg.Policies, pause: cfg.Pause, report: cfg.Report,
		scope: scope, streams: streams, drops: &t.drops,
	}
	t.sinks = sinks{sub: sub, interceptors: cfg.Interceptors, outputs: &t.outputs, policy: policy, order: events, wall: wall}

	if len(sub.Concurrent()) > 0 {
		t.queues = newOrderingQueues(cfg, queueEnv{
			scope: scope, wall: wall, streams: streams, order: events, policy: policy, caller: caller,
			path: &t.path, puncts: &t.puncts, timers: &t.timers, merge: &t.merge, watch: watch,
		})
	}
	queues := t.queues
	t.graph = graph{sub: sub, outs: map[*plan.Node][]any{}, queues: queues}

	t.caller.scope, t.caller.streams, t.caller.policy, t.caller.queues = scope, streams, policy, queues
	t.chunks = chunker{scope: scope, streams: streams, inputs: inputs, caller: caller}
	if queues == nil {
		t.chunks.rows = cfg.ChunkRows
	}
	t.planner = chunkPlanner{sub: sub, chunks: chunks, clocks: &t.clocks, streams: streams}
	t.puncts = punctuator{wall: wall, streams: streams, caller: caller, chunks: chunks, queues: queues}
	t.timers = timerSet{
		sub: sub, partition: id.Partition, scope: scope, wall: wall, order: events,
		inputs: inputs, merge: &t.merge, chunks: chunks, queues: queues, policy: policy,
	}
	t.clocks = operatorClocks{
		sub: sub, scope: scope, streams: streams, order: events, inputs: inputs,
		caller: caller, chunks: chunks, puncts: &t.puncts, timers: &t.timers, queues: queues,
	}
	t.sweeps = sweeper{
		sub: sub, scope: scope, wall: wall, order: events, inputs: inputs, merge: &t.merge, caller: caller, queues: queues,
	}
	t.pauses.activeAt = cfg.Now

	t.inputs = Inputs{
		byTopic: map[string]*input{}, id: id, rereads: queues != nil || cfg.Trace != nil,
		maxIdle: cfg.MaxIdle, sourceIdleness: cfg.SourceIdleness, confirmEvery: cfg.ConfirmEvery,
	}
	t.merge = merge{id: id, inputs: inputs, concurrent: queues != nil}
	t.picker = picker{inputs: inputs, merge: &t.merge, timers: &t.timers, path: &t.path}
	t.path = recordPath{
		app: cfg.App, id: id, trace: cfg.Trace, watch: watch,
		scope: scope, wall: wall, streams: streams, order: events, policy: policy, drops: &t.drops,
		caller: caller, chunks: chunks, puncts: &t.puncts, clocks: &t.clocks, queues: queues,
	}
	t.keys = keyChecks{ruleOf: cfg.Keys, current: &scope.current, policy: policy}
	t.replayer = replayer{
		env: env{t}, id: id, interceptors: cfg.Interceptors, graph: &t.graph, scope: scope, order: events,
		inputs: inputs, keys: &t.keys, sinks: &t.sinks, policy: policy, queues: queues,
	}
}
