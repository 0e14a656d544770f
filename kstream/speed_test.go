// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// numbers is a topic whose keys and values take no memory of their own when decoded.
func numbers(name string) topic.Topic[int64, int64] { return topic.Of[int64, int64](name) }

func number(n int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) }

// speedTopologies are those whose way is pinned and measured.
var speedTopologies = []struct {
	name   string
	allocs float64 // a record, with what a commit takes shared out over 5000
	build  func(in *kstream.KStream[int64, int64], other *kstream.KStream[int64, int64])
}{
	{"map", 0, func(in, _ *kstream.KStream[int64, int64]) {
		in.MapValues(func(v int64) int64 { return v + 1 }).To(numbers("out"))
	}},
	{"filter", 0, func(in, _ *kstream.KStream[int64, int64]) {
		in.Filter(func(_, v int64) bool { return v%2 == 0 }).To(numbers("out"))
	}},
	{"count", 0, func(in, _ *kstream.KStream[int64, int64]) { in.GroupByKey().Count("n").To(numbers("out")) }},
	{"tumbling", 0.05, func(in, _ *kstream.KStream[int64, int64]) {
		in.GroupByKey().Windowed(window.Tumbling(time.Minute).Grace(0)).Count("n", ktable.Retention(time.Hour))
	}},
	{"hopping", 0.1, func(in, _ *kstream.KStream[int64, int64]) {
		in.GroupByKey().Windowed(window.Hopping(time.Minute, 10*time.Second).Grace(0)).Count("n", ktable.Retention(time.Hour))
	}},
	{"sliding", 0.02, func(in, _ *kstream.KStream[int64, int64]) {
		in.GroupByKey().Windowed(window.Sliding(time.Second).Grace(0)).Emit(window.OnClose).Count("n")
	}},
	{"session", 0.02, func(in, _ *kstream.KStream[int64, int64]) {
		in.GroupByKey().Sessions(window.Session(time.Second).Grace(0)).Count("n", ktable.Retention(time.Minute))
	}},
	{"join", 0.02, func(in, other *kstream.KStream[int64, int64]) {
		in.Join("both", other, window.Within(time.Second).Grace(0), func(a, b int64) int64 { return a + b }).To(numbers("out"))
	}},
}

// nowhere takes records and keeps none.
type nowhere struct{}

func (nowhere) Output(string) plan.Output {
	return func(_, _ []byte, _ int64, _ []plan.Header) error { return nil }
}

// speedTask is the task of a topology over stores in memory.
type speedTask struct {
	task  *task.Task
	batch [2][]plan.Raw // of topics in and other
	at    int64
	step  int64 // ms between records
	keys  int64 // if not those of the batches, so many in turn
}

func newSpeedTask(t testing.TB, build func(in, other *kstream.KStream[int64, int64])) *speedTask {
	t.Helper()
	top := processor.NewTopology("speed")
	build(kstream.From(top, numbers("in")), kstream.From(top, numbers("other")))
	return speedTaskOf(t, top)
}

func speedTaskOf(t testing.TB, top *processor.Topology) *speedTask {
	t.Helper()
	return speedTaskWith(t, top, nil)
}

func speedTaskWith(t testing.TB, top *processor.Topology, pool task.Pool) *speedTask {
	t.Helper()
	p, err := plan.GraphOf(top).Build()
	if err != nil {
		t.Fatal(err)
	}
	backend := statestore.Memory()
	db, err := backend.Open("task")
	if err != nil {
		t.Fatal(err)
	}
	s := &speedTask{step: 1}
	for _, sub := range p.Subs {
		if sub.Sources[0].Topic != "in" && len(sub.Sources) == 1 {
			continue
		}
		var stores []statestore.Core
		for _, def := range sub.Stores {
			base, err := db.Base(def.Name)
			if err != nil {
				t.Fatal(err)
			}
			stores = append(stores, def.Open(base, statestore.Options{}))
		}
		if s.task, err = task.New(task.Config{Sub: sub, Stores: stores, Out: nowhere{}, Pool: pool}); err != nil {
			t.Fatal(err)
		}
	}
	for side := range s.batch {
		for i := range int64(500) {
			s.batch[side] = append(s.batch[side], plan.Raw{Key: number(i % 100), Value: number(i)})
		}
	}
	return s
}

// run processes 5000 records, half of them of each topic if both are wanted, and commits.
func (s *speedTask) run(t testing.TB, both bool) {
	t.Helper()
	for i := range 10 {
		side, name := 0, "in"
		if both && i%2 == 1 {
			side, name = 1, "other"
		}
		for j := range s.batch[side] {
			s.at++
			s.batch[side][j].Timestamp, s.batch[side][j].Offset = s.at*s.step, s.at
			if s.keys > 0 {
				binary.BigEndian.PutUint64(s.batch[side][j].Key, uint64(s.at*7919%s.keys))
			}
		}
		if err := s.task.Process(name, s.batch[side]); err != nil {
			t.Fatal(err)
		}
	}
	sealed, err := s.task.Seal()
	if err == nil {
		err = s.task.Commit(sealed, func(store statestore.Core) statestore.Header {
			return statestore.Header{Kind: store.Kind(), Serdes: store.Serdes(), Format: statestore.Format, Position: s.at}
		})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestNothingIsAllocatedForARecord(t *testing.T) {
	if invariant.Enabled {
		t.Skip("stores check what they are given, which allocates")
	}
	for _, top := range speedTopologies {
		t.Run(top.name, func(t *testing.T) {
			s := newSpeedTask(t, top.build)
			both := top.name == "join"
			for range 5 {
				s.run(t, both) // what is used again grows
			}
			// A commit with its layer, and windows of 100 keys that are new, take some.
			most := top.allocs*5000 + 250
			if got := testing.AllocsPerRun(10, func() { s.run(t, both) }); got > most {
				t.Errorf("%v allocations for 5000 records and a commit, want at most %v", got, most)
			}
		})
	}
}

// BenchmarkEngine is what the engine itself costs: 5000 records, and a commit whose
// changelog goes nowhere.
func BenchmarkEngine(b *testing.B) {
	for _, top := range speedTopologies {
		b.Run("workload="+top.name, func(b *testing.B) {
			s := newSpeedTask(b, top.build)
			b.ReportAllocs()
			for b.Loop() {
				s.run(b, top.name == "join")
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/5000, "ns/record")
		})
	}
}

// BenchmarkClosing is what it costs to send results on when windows close, beside every
// update: it must not grow with the keys, the open windows or the rows that are kept.
func BenchmarkClosing(b *testing.B) {
	type grouped = *kstream.Grouped[int64, int64]
	for _, c := range []struct {
		name       string
		step, keys int64
		build      func(in grouped, emit window.EmitMode)
	}{
		{"sessions", 1, 100_000, func(in grouped, emit window.EmitMode) {
			in.Sessions(window.Session(30 * time.Second).Grace(0)).Emit(emit).Count("n").To(topic.Of[window.SessionKey[int64], int64]("out"))
		}},
		{"many sessions", 1, 1_000_000, func(in grouped, emit window.EmitMode) {
			in.Sessions(window.Session(300 * time.Second).Grace(0)).Emit(emit).Count("n").To(topic.Of[window.SessionKey[int64], int64]("out"))
		}},
		{"tumbling", 20, 100, func(in grouped, emit window.EmitMode) {
			in.Windowed(window.Tumbling(time.Minute).Grace(0)).Emit(emit).Count("n", ktable.Retention(24*time.Hour)).To(topic.Of[window.Key[int64], int64]("out"))
		}},
		{"hopping", 1, 10_000, func(in grouped, emit window.EmitMode) {
			in.Windowed(window.Hopping(time.Minute, 10*time.Second).Grace(0)).Emit(emit).Count("n").To(topic.Of[window.Key[int64], int64]("out"))
		}},
	} {
		for _, emit := range []string{"update", "close"} {
			b.Run("windows="+c.name+"/emit="+emit, func(b *testing.B) {
				s := newSpeedTask(b, func(in, _ *kstream.KStream[int64, int64]) {
					c.build(in.GroupByKey(), map[string]window.EmitMode{"update": window.OnUpdate, "close": window.OnClose}[emit])
				})
				s.step, s.keys = c.step, c.keys
				for b.Loop() {
					s.run(b, false)
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/5000, "ns/record")
			})
		}
	}
}
