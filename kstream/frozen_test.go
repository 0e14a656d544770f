// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"maps"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// tally counts values in a map that is changed in place.
var tally = agg.Of(func() map[int64]int64 { return map[int64]int64{} }, func(m map[int64]int64, v int64) map[int64]int64 {
	m[v]++
	return m
}, agg.InPlace(maps.Clone[map[int64]int64]))

// A record costs its aggregate what it adds, however much is there: the aggregate is not
// copied for it. That of a map whose every update is sent on is.
func TestAnAggregateGrowsInItsPlace(t *testing.T) {
	if invariant.Enabled {
		t.Skip("stores encode what they are given")
	}
	minute := window.Tumbling(time.Minute)
	for name, build := range map[string]func(in *kstream.Grouped[int64, int64]){
		"list, each update": func(in *kstream.Grouped[int64, int64]) {
			in.Aggregate("a", agg.Collect[int64]()).MapValues(func(a []int64) int64 { return int64(len(a)) }).To(numbers("out"))
		},
		"list, once a commit": func(in *kstream.Grouped[int64, int64]) {
			in.Aggregate("a", agg.Collect[int64](), ktable.Emit(window.OnCommit)).MapValues(func(a []int64) int64 { return int64(len(a)) }).To(numbers("out"))
		},
		"list in a window": func(in *kstream.Grouped[int64, int64]) {
			in.Windowed(minute).Aggregate("a", agg.Collect[int64]()).Filter(func(window.Key[int64], []int64) bool { return true })
		},
		"list in a window that closes": func(in *kstream.Grouped[int64, int64]) {
			in.Windowed(minute).Emit(window.OnClose).Aggregate("a", agg.Collect[int64]())
		},
		"list in a session": func(in *kstream.Grouped[int64, int64]) {
			in.Sessions(window.Session(time.Minute)).Aggregate("a", agg.Collect[int64]()).Filter(func(window.SessionKey[int64], []int64) bool { return true })
		},
		"list in a window of records": func(in *kstream.Grouped[int64, int64]) {
			in.CountWindows(window.Count(1e6)).Aggregate("a", agg.Collect[int64]())
		},
		"map that nobody follows": func(in *kstream.Grouped[int64, int64]) { in.Aggregate("a", tally) },
		"map, once a commit": func(in *kstream.Grouped[int64, int64]) {
			in.Aggregate("a", tally, ktable.Emit(window.OnCommit)).MapValues(func(m map[int64]int64) int64 { return int64(len(m)) }).To(numbers("out"))
		},
		"map in a window that closes": func(in *kstream.Grouped[int64, int64]) {
			in.Windowed(minute).Emit(window.OnClose).Aggregate("a", tally)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSpeedTask(t, func(in, _ *kstream.KStream[int64, int64]) { build(in.GroupByKey()) })
			const records = 5000
			batch := s.batch[0][:0:0]
			for i := range int64(records) {
				batch = append(batch, s.batch[0][0])
				batch[i].Value, batch[i].Timestamp, batch[i].Offset = number(i), i, i
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if err := s.task.Process("in", batch); err != nil {
				t.Fatal(err)
			}
			runtime.ReadMemStats(&after)
			if got := (after.TotalAlloc - before.TotalAlloc) / records; got > 1000 { // copies take 20,000 and more
				t.Errorf("%d bytes are allocated for a record", got)
			}
		})
	}
}

// Who gets a result has it for good: what comes later does not show in it, nor does what
// others append to theirs.
func TestResultsAreFrozen(t *testing.T) {
	in := topic.Of[string, int64]("in")
	const records = 50
	for name, build := range map[string]func(g *kstream.Grouped[string, int64], keep func([]int64)){
		"key": func(g *kstream.Grouped[string, int64], keep func([]int64)) {
			table := g.Aggregate("a", agg.Collect[int64]())
			kstream.FromTable(table).Foreach(func(r processor.Record[string, opt.V[[]int64]]) { keep(r.Value.Value) })
		},
		"window": func(g *kstream.Grouped[string, int64], keep func([]int64)) {
			table := g.Windowed(window.Tumbling(time.Hour)).Aggregate("a", agg.Collect[int64]())
			kstream.FromTable(table).Foreach(func(r processor.Record[window.Key[string], opt.V[[]int64]]) { keep(r.Value.Value) })
		},
		"session": func(g *kstream.Grouped[string, int64], keep func([]int64)) {
			table := g.Sessions(window.Session(time.Hour)).Aggregate("a", agg.Collect[int64]())
			kstream.FromTable(table).Foreach(func(r processor.Record[window.SessionKey[string], opt.V[[]int64]]) {
				if r.Value.OK { // else it has grown, and has another key now
					keep(r.Value.Value)
				}
			})
		},
		"window of records": func(g *kstream.Grouped[string, int64], keep func([]int64)) {
			table := g.CountWindows(window.Count(1000)).Emit(window.OnUpdate).Aggregate("a", agg.Collect[int64]())
			kstream.FromTable(table).Foreach(func(r processor.Record[window.CountKey[string], opt.V[[]int64]]) { keep(r.Value.Value) })
		},
		"sliding window": func(g *kstream.Grouped[string, int64], keep func([]int64)) {
			table := g.Windowed(window.Sliding(time.Hour)).Aggregate("a", agg.Collect[int64]())
			kstream.FromTable(table).Foreach(func(r processor.Record[window.Key[string], opt.V[[]int64]]) {
				if r.Key.Start == 0 {
					keep(r.Value.Value)
				}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			var kept [][]int64
			top := processor.NewTopology("frozen")
			build(kstream.From(top, in).GroupByKey(), func(a []int64) { kept = append(kept, append(a, -1)) })
			d := testdriver.New(t, top)
			for i := range int64(records) {
				d.Pipe(in, processor.Record[string, int64]{Key: "k", Value: i, Timestamp: i})
				if i%7 == 0 {
					d.Commit()
				}
			}
			if len(kept) != records {
				t.Fatalf("%d results, want %d", len(kept), records)
			}
			for n, a := range kept {
				want := make([]int64, 0, n+2)
				for i := range int64(n + 1) {
					want = append(want, i)
				}
				if want = append(want, -1); !slices.Equal(a, want) {
					t.Fatalf("result %d is now %v", n, a)
				}
			}
		})
	}
}

// So it is with an aggregate that is changed in place.
func TestMapsAreFrozen(t *testing.T) {
	in := topic.Of[string, int64]("in")
	var byKey, byWindow, byRecords, byCommit []map[int64]int64
	top := processor.NewTopology("frozen")
	g := kstream.From(top, in).GroupByKey()
	kstream.FromTable(g.Aggregate("a", tally)).Foreach(func(r processor.Record[string, opt.V[map[int64]int64]]) {
		byKey = append(byKey, r.Value.Value)
	})
	kstream.FromTable(g.Windowed(window.Tumbling(time.Hour)).Aggregate("b", tally)).
		Foreach(func(r processor.Record[window.Key[string], opt.V[map[int64]int64]]) {
			byWindow = append(byWindow, r.Value.Value)
		})
	kstream.FromTable(g.CountWindows(window.Count(100)).Emit(window.OnUpdate).Aggregate("c", tally)).
		Foreach(func(r processor.Record[window.CountKey[string], opt.V[map[int64]int64]]) {
			byRecords = append(byRecords, r.Value.Value)
		})
	kstream.FromTable(g.Aggregate("d", tally, ktable.Emit(window.OnCommit))).Foreach(func(r processor.Record[string, opt.V[map[int64]int64]]) {
		byCommit = append(byCommit, r.Value.Value)
	})
	d := testdriver.New(t, top)
	for i := range int64(10) {
		d.Pipe(in, processor.Record[string, int64]{Key: "k", Value: i, Timestamp: i})
		d.Commit()
	}
	for _, kept := range [][]map[int64]int64{byKey, byWindow, byRecords, byCommit} {
		if len(kept) != 10 {
			t.Fatalf("%d results, want 10", len(kept))
		}
		for n, m := range kept {
			if len(m) != n+1 {
				t.Fatalf("result %d is now %v", n, m)
			}
		}
	}
}

// A function that panics half-way leaves nothing in an aggregate, and who has looked a row up
// keeps it as it was.
func TestAnAggregateIsChangedWhole(t *testing.T) {
	in, asks := topic.Of[string, int64]("in"), topic.Of[string, int64]("asks")
	half := agg.Of(func() map[int64]int64 { return map[int64]int64{} }, func(m map[int64]int64, v int64) map[int64]int64 {
		m[v]++
		if v < 0 {
			panic("a negative value")
		}
		return m
	}, agg.InPlace(maps.Clone[map[int64]int64]))
	for _, skips := range []bool{true, false} {
		top := processor.NewTopology("whole")
		table := kstream.From(top, in).GroupByKey().Aggregate("a", half)
		var seen []map[int64]int64
		kstream.From(top, asks).JoinTable(table, func(_ int64, m map[int64]int64) int64 {
			seen = append(seen, m)
			return 0
		}).Foreach(func(processor.Record[string, int64]) {})
		cfg := processor.Config{}
		if skips {
			cfg.OnProcessError = processor.Skip()
		}
		d := testdriver.New(t, top, cfg)
		pipe := func(to topic.Topic[string, int64], v int64) {
			d.Pipe(to, processor.Record[string, int64]{Key: "k", Value: v})
		}
		pipe(in, 1)
		pipe(in, 2)
		pipe(asks, 0)
		pipe(in, 2)
		if skips {
			pipe(in, -1)
		}
		pipe(asks, 0)
		if want := []map[int64]int64{{1: 1, 2: 1}, {1: 1, 2: 2}}; !slices.EqualFunc(seen, want, maps.Equal) {
			t.Errorf("with Skip %v the rows are %v, want %v", skips, seen, want)
		}
	}
}
