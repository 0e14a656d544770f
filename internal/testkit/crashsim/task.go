// SPDX-License-Identifier: Apache-2.0

package crashsim

import (
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A simTask is one simulated task, with the state that survives its crashes.
type simTask struct {
	run        *Run
	app        string
	sub        *plan.Sub
	index      int32
	dir        string
	changelogs map[string][]statestore.Change // by store
	committed  map[string]task.Origin         // by topic

	backend statestore.Backend
	db      statestore.DB
	task    *task.Task
	next    map[string]int64 // offset, by topic
	written []written        // since the last commit
	dirty   bool             // there is something to commit
	burst   int              // records written in the current call into the task
}

type written struct {
	to partition
	plan.Raw
}

func (l *simTask) header(s statestore.Core) statestore.Header {
	return statestore.Header{
		Changelog: s.Name(), Position: int64(len(l.changelogs[s.Name()])), LeaderEpoch: statestore.NoEpoch,
		Kind: s.Kind(), Serdes: s.Serdes(), Format: statestore.Format,
	}
}

func (l *simTask) start() {
	r := l.run
	cfg := task.Config{
		App: l.app, Sub: l.sub, Partition: l.index, Stores: l.restore(), Out: l, Start: maps.Clone(l.committed),
		Now: r.wall, SourceIdleness: 1, ConfirmEvery: math.MaxInt64, ChunkRows: r.rnd.IntN(4),
	}
	if r.cfg.Task != nil {
		r.cfg.Task(&cfg)
	}
	var err error
	l.task, err = task.New(cfg)
	r.must(err)
	l.next, l.written, l.dirty = map[string]int64{}, nil, false
	for name, at := range l.committed {
		l.next[name] = at.Offset
	}
	l.punctuate()
}

// restore opens the stores and replays their changelogs to the end. It chooses at random whether the stores' caches
// keep everything or nothing.
func (l *simTask) restore() (stores []statestore.Core) {
	r := l.run
	if l.backend = statestore.Memory(); r.cfg.Stores != nil {
		l.backend = r.cfg.Stores(l.dir)
	}
	var err error
	l.db, err = l.backend.Open("task")
	r.must(err)
	sizes := []int64{1, 1 << 20}
	o := statestore.Options{CacheBytes: sizes[r.rnd.IntN(2)], ApplyBytes: sizes[r.rnd.IntN(2)]}
	for _, def := range l.sub.Stores {
		base, err := l.db.Base(def.Name)
		r.must(err)
		s := def.Open(base, o)
		h, _, err := base.Header()
		r.must(err)
		r.must(s.Restore(l.changelogs[def.Name][h.Position:], l.header(s)))
		r.must(s.Restored())
		stores = append(stores, s)
	}
	return stores
}

// Output implements task.Outputs.
func (l *simTask) Output(topic string) plan.Output {
	return l.OutputOf(task.Destination{Topic: topic, Partition: task.AnyPartition})
}

// Partitions implements task.SinkOutputs.
func (l *simTask) Partitions(string) int32 { return l.run.cfg.Partitions }

// OutputOf implements task.SinkOutputs.
func (l *simTask) OutputOf(way task.Destination) plan.Output {
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		to := partition{way.Topic, way.Partition}
		if to.index == task.AnyPartition {
			to.index = l.run.PartitionOf(key[:max(len(key)-way.KeySuffix, 0)])
		}
		l.burst++
		l.run.burst = max(l.run.burst, l.burst)
		l.written = append(l.written, written{to, plan.Raw{Key: key, Value: value, Headers: headers, Timestamp: timestamp}.Clone()})
		return nil
	}
}

// ready returns the topics whose next record the task may process. Of the records from [Run.Send], only the earliest
// sent is eligible.
func (l *simTask) ready() (names []string) {
	first, sent := "", math.MaxInt
	for _, name := range l.sub.Topics(nil) {
		switch left := l.run.topics[partition{name, l.index}][l.next[name]:]; {
		case len(left) == 0:
		case left[0].sent == 0:
			names = append(names, name)
		case left[0].sent < sent:
			first, sent = name, left[0].sent
		}
	}
	if first != "" {
		names = append(names, first)
	}
	return names
}

// unfinished reports whether the task has work left. It may be emitting a large result in chunks, or hold an input
// record that had to wait for those chunks or for timers.
func (l *simTask) unfinished() bool {
	return l.task.Unfinished() || slices.ContainsFunc(l.sub.Topics(nil), func(name string) bool { return l.task.Inputs().Of(name).Pending() > 0 })
}

func (l *simTask) resume() {
	if l.dirty, l.burst = true, 0; l.task.Unfinished() {
		l.run.must(l.task.Continue(l.run.wall))
		l.punctuate()
		return
	}
	l.task.BeginChunk()
	_, err := l.task.Run(l.run.wall, 1)
	l.run.must(err)
	for _, name := range l.sub.Topics(nil) {
		l.task.Inputs().Behind(name, false) // the task may hold a record until its other inputs are known to be empty
	}
}

func (l *simTask) process(topic string) {
	l.burst = 0
	l.task.BeginChunk()
	take := l.task.Process
	if len(l.task.Timers()) > 0 { // only Task.Run emits the timers' results before the record
		take = l.task.Offer
	}
	l.run.must(take(topic, []plan.Raw{l.run.topics[partition{topic, l.index}][l.next[topic]].Raw}))
	_, err := l.task.Collect(l.run.wall)
	l.run.must(err)
	l.next[topic]++
	l.dirty = true
}

func (l *simTask) punctuate() {
	l.burst = 0
	ran, err := l.task.Punctuate(l.run.wall)
	l.run.must(err)
	l.dirty = l.dirty || ran
}

func (l *simTask) commit() {
	sealed, err := l.task.Seal()
	l.run.must(err)
	for _, layer := range sealed.Layers {
		name := layer.Store.Name()
		l.run.must(layer.Layer.Each(func(c statestore.Change) error {
			l.changelogs[name] = append(l.changelogs[name], statestore.Change{Key: slices.Clone(c.Key), Value: slices.Clone(c.Value), Timestamp: c.Timestamp})
			return nil
		}))
	}
	for name, at := range sealed.Next {
		l.committed[name] = task.Origin{Position: at, Metadata: sealed.Metadata[name]}
	}
	l.run.must(l.task.Commit(sealed, l.header))
	for _, w := range l.written {
		l.run.append(w.to, record{Raw: w.Raw})
	}
	l.written, l.dirty = nil, false
}

func (l *simTask) crash() {
	l.stop()
	if l.run.rnd.IntN(2) == 0 {
		l.dir = l.run.newDir() // the task loses its stores' files
	}
	l.start()
}

func (l *simTask) stop() {
	if l.task == nil {
		return
	}
	l.task.Discard()
	var errs []error
	for _, s := range l.task.Stores() {
		errs = append(errs, s.Close())
	}
	l.task = nil
	l.run.must(errors.Join(append(errs, l.db.Close(), l.backend.Close())...))
}
