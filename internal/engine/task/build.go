// SPDX-License-Identifier: Apache-2.0

package task

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// New creates a task that continues at the committed offsets and times.
func New(cfg Config) (*Task, error) {
	t := &Task{
		id: assign.TaskID{Sub: cfg.Sub.Name, Partition: cfg.Partition}, cfg: cfg,
		stores: cfg.Stores, byName: map[string]statestore.Core{},
	}
	t.connect()
	t.wall.set(cfg.Now)
	t.streams.init(cfg.Sub)
	for _, s := range cfg.Stores {
		t.byName[s.Name()] = s
	}
	for _, def := range cfg.Sub.Stores {
		if t.byName[def.Name] == nil {
			return nil, fmt.Errorf("task %s: store %q is not open", t.id, def.Name)
		}
	}
	for _, topic := range cfg.Sub.Topics(cfg.Matches) {
		t.addInput(topic)
	}
	for topic := range cfg.Backlogs {
		t.addInput(topic)
	}
	t.saved.fresh = len(cfg.Start) == 0
	t.saved.restore(cfg.Start, t.inputs.byTopic, t.wall.now)
	if t.saved.committed.isMerged() && cfg.MergedErr != nil {
		return nil, fmt.Errorf("task %s needs the layout, which lists the windows that had closed before a rescale: %w", t.id, cfg.MergedErr)
	}
	t.saved.resumeStores(timedStores(t.stores))
	t.resumeRewind()
	for _, in := range t.inputs.all {
		t.merge.open(in, &t.cfg)
	}
	if t.end.finished = ending.Step(max(t.saved.committed.of(finishedName), 0)); cfg.End != nil {
		t.beginRun(cfg.End)
	}
	t.order.stamps = len(t.merge.ordered) > 0 || cfg.Space != nil && cfg.Sub.WritesHops()
	t.order.resumeCause()
	t.streams.addLevels(t.queues.count())
	if err := t.build(cfg.Sub.Nodes); err != nil {
		return nil, fmt.Errorf("task %s: %w", t.id, err)
	}
	if t.chunks.resume(t.saved.committed, &t.clocks); t.chunks.pending && t.end.finished > 0 {
		t.placeResults(t.end.finished + 1)
	}
	if err := t.saved.checkKeyIDs(cfg.Sub, len(t.stores) > 0); err != nil {
		return nil, err
	}
	if n := len(t.saved.live) + len(timedStores(t.stores)) + len(t.cfg.Sub.HopTimers()); n > maxObserved {
		return nil, fmt.Errorf("task %s: %d operators and stores keep a time of their own, more than %d in one sub-topology", t.id, n, maxObserved)
	}
	return t, nil
}

// build builds the operators, children first, because each needs the entry points of its children.
func (t *Task) build(nodes []*plan.Node) error {
	t.puncts.building = true
	defer func() { t.puncts.building = false }()
	entries := make(map[*plan.Node]any, len(nodes))
	t.graph.entries = entries
	t.order.retiming.watch(t.cfg.Sub, &t.saved, 1+t.queues.count(), t.StreamTime())
	for _, n := range slices.Backward(nodes) {
		t.policy.nodes[int32(n.ID)] = n
		outs := t.graph.edges(n)
		if n.Kind == plan.Source {
			t.graph.outs[n] = outs
			continue
		}
		var err error
		if entries[n], err = n.Make(env{t}, outs); err != nil {
			return fmt.Errorf("%s: %w", Describe(n), err)
		}
	}
	for _, in := range t.inputs.all {
		if err := t.buildInput(in); err != nil {
			return err
		}
	}
	byID := func(a, b *plan.Node) int { return cmp.Compare(a.ID, b.ID) }
	slices.SortStableFunc(t.hooks, func(a, b hook) int { return byID(a.node, b.node) })
	slices.SortStableFunc(t.clocks.timed, func(a, b timed) int { return byID(a.node, b.node) })
	slices.SortStableFunc(t.clocks.all, func(a, b *plan.Clock) int { return byID(a.Node, b.Node) })
	t.timers.find(t.clocks.timed)
	t.sweeps.limitStores(timedStores(t.stores))
	for _, in := range t.inputs.all {
		t.clocks.attach(in)
		t.planner.plan(in)
	}
	t.watermarks = findWatermarks(nodes, t.saved.live, t.clocks.all)
	t.PublishWatermarks()
	if t.queues != nil {
		t.queues.quota = newQuota(t.hooks, t.queues.ops)
	}
	return nil
}

// addInput adds the input for a topic, without building its sources yet.
func (t *Task) addInput(topic string) *input {
	in := &input{
		topic: topic, partition: t.id.Partition, shownTopic: cmp.Or(t.cfg.Backlogs[topic], topic),
		time: -1, stamp: -1, next: Position{-1, -1}, chunksAt: Never, drained: Never,
	}
	in.backlog, in.place = in.shownTopic != topic, t.cfg.Sub.PlaceOf(in.shownTopic)
	in.clock = t.streams.at(t.cfg.Sub.StageOf(in.shownTopic))
	if in.order, in.moves = t.cfg.Sub.PrecedenceOf(in.shownTopic), &in.clock.now; !t.cfg.Sub.MovesStreamTime(in.shownTopic) {
		in.moves = &t.order.unmoved
	}
	in.stream = in.moves
	for _, n := range t.cfg.Sub.Sources {
		if n.Reads(in.shownTopic) {
			in.sources = append(in.sources, source{node: n})
			in.watermark = t.order.watermark(n)
			in.extracts, in.internal, in.checksOutliers = in.extracts || n.Extracts, n.Internal, !n.Internal && !n.Global && !in.order.First
		}
	}
	in.stage, in.ownerOrders = t.merge.stageOf(t.cfg.Sub.StageOf(in.shownTopic)), t.cfg.Instant != nil && t.cfg.Sub.Hop(topic) != nil
	in.stamped = in.internal || t.cfg.Sub.Hop(in.shownTopic) != nil
	t.inputs.add(in)
	return in
}

// buildInput builds the sources of an input. Each topic of a pattern gets its own instances, because a source keeps the
// record that it decoded last.
func (t *Task) buildInput(in *input) error {
	for i := range in.sources {
		s := &in.sources[i]
		if i == 0 {
			in.readChain = newReadChain(t.cfg.Interceptors, &t.policy.panics, t.id.Partition, s.node, in.shownTopic)
		}
		var err error
		if s.in, err = s.node.Input(env{t}, t.graph.outs[s.node]); err != nil {
			return fmt.Errorf("%s: %w", Describe(s.node), err)
		}
		if i == 0 {
			in.decode = s.in.Decode
		}
		if c := t.keys.add(in, s.node, t.saved.committed); c != nil {
			s.in = c.guard(s.in)
		}
		if in.readChain != nil {
			s.in = in.readChain.guard(s.in)
		}
	}
	in.findPrefetchers(t.byName)
	in.planHeaders(!t.inputs.readsAgain(in) && len(t.cfg.Interceptors) == 0, &t.scope.current)
	if len(in.sources) == 1 && !in.extracts {
		in.fastPath, in.first = in.sources[0].in.Take, int32(in.sources[0].node.ID)
	}
	return nil
}

// AddInput adds a topic of the sub-topology to a running task: a new match of a pattern, or a topic that has grown to
// include the task's partition. start has the topic's committed offset, if there is one. AddInput does nothing if the
// task already reads the topic.
func (t *Task) AddInput(topic string, start map[string]Origin) error {
	if t.inputs.byTopic[topic] != nil {
		return nil
	}
	in := t.addInput(topic)
	if len(in.sources) == 0 {
		return fmt.Errorf("task %s: no source reads topic %q", t.id, topic)
	}
	t.saved.restore(start, t.inputs.byTopic, t.wall.now)
	t.bound(in)
	if err := t.buildInput(in); err != nil {
		return fmt.Errorf("task %s: %w", t.id, err)
	}
	t.clocks.attach(in)
	t.planner.plan(in)
	return nil
}
