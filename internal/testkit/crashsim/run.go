// SPDX-License-Identifier: Apache-2.0

// Package crashsim runs a topology for property tests, with exactly-once semantics, on one goroutine and without a
// broker. Its tasks are scheduled, commit and crash at random. A task's output is visible once the task commits. After
// a crash the task resumes from its last commit, either with its old stores or with new ones restored from the
// changelogs.
//
//	run := crashsim.New(t, testkit.Rand(t), topology, crashsim.Config{Partitions: 3})
//	run.Send(Orders, processor.Record[string, Order]{...})
//	run.Settle()
//	got := run.Read(Totals)
package crashsim

import (
	"cmp"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// Config configures a run. The zero value has one partition and in-memory stores.
type Config struct {
	Partitions int32                               // of each topic
	Stores     func(dir string) statestore.Backend // see [Backends]
	Task       func(*task.Config)                  // edits each task's config, such as its policies
	Calm       bool                                // no random crashes, only those of [Run.Crash]
}

// A Run is a topology with its topics. A task processes the records of [Run.Send] in the order in which they were sent,
// even across topics. Records that tasks have written are interleaved at random.
type Run struct {
	t      testing.TB
	rnd    *rand.Rand
	cfg    Config
	root   string // parent of the stores' directories
	tasks  []*simTask
	topics map[partition][]record // committed
	sent   int
	wall   int64 // wall-clock time, in ms
	burst  int
}

type partition struct {
	topic string
	index int32
}

type record struct {
	plan.Raw
	sent int // counts the records of Run.Send from 1; 0 if a task wrote the record
}

// New starts the tasks of a topology. The test's Cleanup stops them.
func New(t testing.TB, rnd *rand.Rand, top *processor.Topology, cfg Config) *Run {
	t.Helper()
	cfg.Partitions = cmp.Or(cfg.Partitions, 1)
	r := &Run{t: t, rnd: rnd, cfg: cfg, topics: map[partition][]record{}}
	if cfg.Stores != nil {
		r.root = t.TempDir()
	}
	p, err := plan.GraphOf(top).Build()
	r.must(err)
	for _, sub := range p.Subs {
		for index := range cfg.Partitions {
			l := &simTask{run: r, app: p.App, sub: sub, index: index, dir: r.newDir(), changelogs: map[string][]statestore.Change{}, committed: map[string]task.Origin{}}
			l.start()
			t.Cleanup(l.stop)
			r.tasks = append(r.tasks, l)
		}
	}
	return r
}

func (r *Run) must(err error) {
	if err != nil {
		r.t.Helper()
		r.t.Fatal(err)
	}
}

func (r *Run) newDir() string {
	if r.cfg.Stores == nil {
		return ""
	}
	dir, err := os.MkdirTemp(r.root, "")
	r.must(err)
	return dir
}

// Send appends a record to a topic, in the partition of its key. [Run.Settle] processes it.
func (r *Run) Send[K, V any](to topic.Topic[K, V], rec processor.Record[K, V]) {
	r.t.Helper()
	key, err := to.KeySerde().Encode(rec.Key)
	r.must(err)
	value, err := to.ValueSerde().Encode(rec.Value)
	r.must(err)
	r.sent++
	r.append(partition{to.Name(), r.PartitionOf(key)}, record{plan.Raw{Key: key, Value: value, Timestamp: rec.Timestamp, Headers: rec.Headers}, r.sent})
}

// PartitionOf returns the partition of an encoded key. A null key goes to partition 0.
func (r *Run) PartitionOf(key []byte) int32 {
	if key == nil {
		return 0
	}
	return kafkaio.PartitionFor(key, r.cfg.Partitions)
}

func (r *Run) append(p partition, rec record) {
	rec.Offset = int64(len(r.topics[p]))
	r.topics[p] = append(r.topics[p], rec)
}

// Settle runs the tasks until they have processed and committed all records.
func (r *Run) Settle() {
	r.t.Helper()
	for {
		busy := slices.DeleteFunc(slices.Clone(r.tasks), func(l *simTask) bool { return !l.dirty && !l.unfinished() && len(l.ready()) == 0 })
		if len(busy) == 0 {
			return
		}
		l := busy[r.rnd.IntN(len(busy))]
		switch ready, dice := l.ready(), r.rnd.IntN(16); {
		case dice == 0 && !r.cfg.Calm:
			l.crash()
		case dice > 3 && l.unfinished():
			l.resume()
		case dice <= 3 || len(ready) == 0:
			l.commit()
		default:
			l.process(ready[r.rnd.IntN(len(ready))])
		}
	}
}

// Pass calls [Run.Settle], advances the wall clock by d, fires the wall-clock timers that are due, and settles again.
// The wall clock starts at 0.
func (r *Run) Pass(d time.Duration) {
	r.t.Helper()
	r.Settle()
	r.wall += d.Milliseconds()
	for _, l := range r.tasks {
		l.punctuate()
	}
	r.Settle()
}

// Idle calls [Run.Settle], advances stream time by d without a record, as the engine's SourceIdleness setting does, and
// settles again.
func (r *Run) Idle(d time.Duration) {
	r.t.Helper()
	r.Settle()
	for _, by := range []int64{1, d.Milliseconds()} {
		r.wall += by
		for _, l := range r.tasks {
			for l.unfinished() { // no crashes here: one would restart the idle period
				l.resume()
			}
			for _, name := range l.sub.Topics(nil) {
				l.burst = 0
				_, err := l.task.Confirm(r.wall, name)
				r.must(err)
			}
			l.commit()
		}
	}
	r.Settle()
}

// Crash crashes and restarts all tasks.
func (r *Run) Crash() {
	r.t.Helper()
	for _, l := range r.tasks {
		l.crash()
	}
}

// Upgrade is Crash, but the tasks restart with another version of the topology, with the same sub-topologies.
func (r *Run) Upgrade(top *processor.Topology) {
	r.t.Helper()
	p, err := plan.GraphOf(top).Build()
	r.must(err)
	for i, l := range r.tasks {
		l.sub = p.Subs[i/int(r.cfg.Partitions)]
		l.crash()
	}
}

// Store returns a store of the first task that has it. It is valid until the task runs again.
func (r *Run) Store(name string) statestore.Core {
	r.t.Helper()
	for _, l := range r.tasks {
		if s := l.task.Store(name); s != nil {
			return s
		}
	}
	r.t.Fatalf("the topology has no store %q", name)
	return nil
}

// Read returns all committed records of a topic, partition by partition.
func (r *Run) Read[K, V any](from topic.Topic[K, V]) []processor.Record[K, V] {
	r.t.Helper()
	var all []processor.Record[K, V]
	for index := range r.cfg.Partitions {
		for _, rec := range r.topics[partition{from.Name(), index}] {
			key, err := from.KeySerde().Decode(rec.Key)
			r.must(err)
			value, err := from.ValueSerde().Decode(rec.Value)
			r.must(err)
			all = append(all, processor.Record[K, V]{Key: key, Value: value, Timestamp: rec.Timestamp, Headers: rec.Headers})
		}
	}
	return all
}

// Burst returns the largest number of records that a task has written without a chance to commit in between.
func (r *Run) Burst() int { return r.burst }

// Rows returns the number of rows that a store's changelog would have after compaction.
func (r *Run) Rows(store string) int {
	r.t.Helper()
	n, known := 0, false
	for _, l := range r.tasks {
		known = known || l.task.Store(store) != nil
		rows := map[string]bool{}
		for _, c := range l.changelogs[store] {
			if rows[string(c.Key)] = true; c.Value == nil {
				delete(rows, string(c.Key))
			}
		}
		n += len(rows)
	}
	if !known {
		r.t.Fatalf("the topology has no store %q", store)
	}
	return n
}
