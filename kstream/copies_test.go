// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"bytes"
	"context"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type textStream = *kstream.KStream[string, string]

func textTopic(name string) topic.Topic[string, string] { return topic.Of[string, string](name) }

// textTask returns the task of the steps behind the topic in, and their source.
func textTask(t *testing.T, build func(in, other textStream)) (*speedTask, *plan.Node) {
	t.Helper()
	top := processor.NewTopology("speed")
	build(kstream.From(top, textTopic("in")), kstream.From(top, textTopic("other")))
	return speedTaskOf(t, top), plan.GraphOf(top).Nodes[0]
}

func TestTextThatIsOnlyCountedIsNotCopied(t *testing.T) {
	type grouped = *kstream.Grouped[int64, string]
	for name, count := range map[string]func(g grouped){
		"plain":         func(g grouped) { g.Count("n") },
		"windows":       func(g grouped) { g.Windowed(window.Tumbling(time.Hour)).Count("n") },
		"sessions":      func(g grouped) { g.Sessions(window.Session(time.Second)).Count("n") },
		"count windows": func(g grouped) { g.CountWindows(window.Count(1000)).Count("n") },
	} {
		allocs := func(values serde.Serde[string]) float64 {
			top := processor.NewTopology("speed")
			count(kstream.From(top, topic.Of[int64, string]("in").Values(values)).GroupByKey())
			s := speedTaskOf(t, top)
			return testing.AllocsPerRun(1, func() { s.run(t, false) })
		}
		own := serde.String
		own.Decode = func(src []byte) (string, error) { return string(src), nil }
		if saved := allocs(own) - allocs(serde.String); saved < 4500 {
			t.Errorf("%s: only %v allocations of 5000 records are saved against a decoder of the program's own", name, saved)
		}
	}
}

func TestShortKeysShareTheirAllocations(t *testing.T) {
	top := processor.NewTopology("speed")
	kstream.From(top, topic.Of[string, int64]("in")).Foreach(func(processor.Record[string, int64]) {})
	s := speedTaskOf(t, top)
	if got := testing.AllocsPerRun(5, func() { s.run(t, false) }); got > 500 {
		t.Errorf("%v allocations for 5000 records with keys of 8 bytes", got)
	}
}

// A value that points into a fetch would keep all of that in memory.
func TestValuesThatAProgramSeesAreCopiesAlsoBesideACount(t *testing.T) {
	type stream = *kstream.KStream[int64, []byte]
	var seen []byte
	see := func(s stream) { s.Foreach(func(r processor.Record[int64, []byte]) { seen = r.Value }) }
	in := topic.Of[int64, []byte]("in")
	for name, build := range map[string]func(top *processor.Topology){
		"another step": func(top *processor.Topology) { s := kstream.From(top, in); s.GroupByKey().Count("n"); see(s) },
		"late for a window": func(top *processor.Topology) {
			kstream.From(top, in).GroupByKey().Windowed(window.Tumbling(time.Second).Grace(0)).Late(see).Count("n")
		},
		"late for a session": func(top *processor.Topology) {
			kstream.From(top, in).GroupByKey().Sessions(window.Session(time.Second).Grace(0)).Late(see).Count("n")
		},
		"its time": func(top *processor.Topology) {
			kstream.From(top, in, kstream.TimeBy(func(r processor.Record[int64, []byte], _ int64) int64 { seen = r.Value; return 0 })).GroupByKey().Count("n")
		},
	} {
		top, fetched := processor.NewTopology("speed"), []byte("value")
		build(top)
		seen = nil
		err := speedTaskOf(t, top).task.Process("in", []plan.Raw{{Key: number(1), Value: fetched, Timestamp: 1e5}, {Key: number(1), Value: fetched, Offset: 1}})
		if clear(fetched); err != nil || string(seen) != "value" {
			t.Errorf("%s: the program has %q: %v", name, seen, err)
		}
	}
}

func TestKeysThatOnlyStoresAndSinksSeeAreNotCopied(t *testing.T) {
	counts, folded := topic.Of[string, int64]("out"), ktable.Emit(window.OnCommit)
	for name, build := range map[string]func(in, other textStream){
		"mapped and merged": func(in, other textStream) {
			in.MapValues(func(v string) string { return v }).Merge(other).To(textTopic("out"))
		},
		"count": func(in, _ textStream) { in.GroupByKey().Count("n").To(counts) },
		"a join of streams": func(in, other textStream) {
			in.Join("j", other, window.Within(time.Second), func(v, _ string) string { return v }).To(textTopic("out"))
		},
		"folded, then seen": func(in, _ textStream) {
			seeKeys(in.GroupByKey().Reduce("n", func(a, _ string) string { return a }, folded), func(string) {})
		},
		"windows": func(in, _ textStream) {
			seeKeys(in.GroupByKey().Windowed(window.Tumbling(time.Hour)).Count("n", folded), func(window.Key[string]) {})
		},
		"sessions": func(in, _ textStream) { in.GroupByKey().Sessions(window.Session(time.Second)).Count("n") },
		"count windows": func(in, _ textStream) {
			seeKeys(in.GroupByKey().CountWindows(window.Count(1000)).Count("n"), func(window.CountKey[string]) {})
		},
	} {
		s, source := textTask(t, build)
		if !source.KeysBorrowed() {
			t.Errorf("%s: the keys are not borrowed", name)
		}
		for i := range s.batch[0] {
			s.batch[0][i] = plan.Raw{Key: bytes.Repeat([]byte{byte(i % 10)}, 36), Value: []byte{}}
		}
		if got := testing.AllocsPerRun(2, func() { s.run(t, false) }); got > 500 && !invariant.Enabled { // which spoils a copy of each key
			t.Errorf("%s: %v allocations for 5000 records with keys of 36 bytes", name, got)
		}
	}
}

// seeKeys shows the program the key of each change of a table.
func seeKeys[K, V any](table *ktable.KTable[K, V], see func(K)) {
	kstream.FromTable(table).Foreach(func(r processor.Record[K, opt.V[V]]) { see(r.Key) })
}

func TestKeysThatAProgramSeesOutliveTheirFetch(t *testing.T) {
	var seen []string
	see := func(key string) { seen = append(seen, key) }
	each := func(s textStream) { s.Foreach(func(r processor.Record[string, string]) { see(r.Key) }) }
	own := serde.String
	own.Append = func(dst []byte, key string) ([]byte, error) { see(key); return append(dst, key...), nil }
	out := textTopic("out")
	steps := map[string]func(in, other textStream){
		"a filter":            func(in, _ textStream) { in.Filter(func(k, _ string) bool { see(k); return true }).To(out) },
		"a map with the key":  func(in, _ textStream) { in.MapValuesWithKey(func(k, v string) string { see(k); return v }).To(out) },
		"a split":             func(in, _ textStream) { in.Split(func(k, _ string) bool { see(k); return true }) },
		"behind a merge":      func(in, other textStream) { each(in.MapValues(func(v string) string { return v }).Merge(other)) },
		"beside a sink":       func(in, _ textStream) { in.To(out); each(in) },
		"the serde of a sink": func(in, _ textStream) { in.To(out.Keys(own)) },
		"a partitioner": func(in, _ textStream) {
			in.To(out, kstream.PartitionBy(func(k, _ string, _ int32) int32 { see(k); return -1 }))
		},
		"late for a window": func(in, _ textStream) {
			in.GroupByKey().Windowed(window.Tumbling(time.Second).Grace(0)).Emit(window.OnClose).Late(each).Count("n")
		},
		"late for a session": func(in, _ textStream) {
			in.GroupByKey().Sessions(window.Session(time.Second).Grace(0)).Emit(window.OnClose).Late(each).Count("n")
		},
		"each update": func(in, _ textStream) { seeKeys(in.GroupByKey().Count("n"), see) },
		"behind a join": func(in, other textStream) {
			each(in.LeftJoin("j", other, window.Within(time.Second).Grace(0), func(v string, _ opt.V[string]) string { return v }))
		},
	}
	for mode, emit := range map[string]window.EmitMode{"update": window.OnUpdate, "commit": window.OnCommit, "close": window.OnClose} {
		for kind, spec := range map[string]window.TimeSpec{"tumbling": window.Tumbling(time.Second).Grace(0), "sliding": window.Sliding(time.Second).Grace(0)} {
			steps[kind+" on "+mode] = func(in, _ textStream) {
				seeKeys(in.GroupByKey().Windowed(spec).Emit(emit).Count("n"), func(w window.Key[string]) { see(w.Key) })
			}
		}
		for kind, spec := range map[string]window.CountSpec{"full": window.Count(2), "timed": window.Count(9).OrAfter(time.Second)} {
			steps[kind+" count windows on "+mode] = func(in, _ textStream) {
				seeKeys(in.GroupByKey().CountWindows(spec).Emit(emit).Count("n"), func(w window.CountKey[string]) { see(w.Key) })
			}
		}
		steps["sessions on "+mode] = func(in, _ textStream) {
			seeKeys(in.GroupByKey().Sessions(window.Session(time.Second).Grace(0)).Emit(emit).Count("n"), func(w window.SessionKey[string]) { see(w.Key) })
		}
	}
	check := func(name string, s *speedTask) {
		seen = nil
		for i, at := range []int64{1e4, 1e6, 0} {
			fetched := []byte("key")
			if err := s.task.Process("in", []plan.Raw{{Key: fetched, Value: []byte("v"), Timestamp: at, Offset: int64(i)}}); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			clear(fetched)
		}
		if _, err := s.task.Seal(); err != nil || !slices.Equal(slices.Compact(seen), []string{"key"}) {
			t.Errorf("%s: the program has %q: %v", name, seen, err)
		}
	}
	for name, build := range steps {
		s, _ := textTask(t, build)
		check(name, s)
	}
	top := processor.NewTopology("speed")
	kstream.From(top, textTopic("in").Keys(own)).GroupByKey().Count("n")
	check("the serde of a store", speedTaskOf(t, top))
	top = processor.NewTopology("speed")
	kstream.From(top, textTopic("in").Keys(own)).Join("j", kstream.From(top, textTopic("other")), window.Within(time.Second), func(v, _ string) string { return v })
	check("the serde of a join", speedTaskOf(t, top))
	top = processor.NewTopology("speed")
	kstream.From(top, textTopic("in"), kstream.Only(func(k string, _ processor.Headers) bool { see(k); return true })).To(out)
	check("Only", speedTaskOf(t, top))
}

// A lazyPool runs its jobs only when the task waits for them.
type lazyPool struct {
	jobs []*task.Job
	done *task.Job
}

func (p *lazyPool) Start(j *task.Job) { p.jobs = append(p.jobs, j) }

func (p *lazyPool) Poll() (j *task.Job) {
	j, p.done = p.done, nil
	return j
}

func (p *lazyPool) Wait() error {
	p.done, p.jobs = p.jobs[0], p.jobs[1:]
	p.done.Run(context.Background(), nil)
	return nil
}

func TestAKeyThatWaitsForTheCallsOfAnotherSourceIsACopy(t *testing.T) {
	top := processor.NewTopology("speed")
	counts := kstream.From(top, textTopic("in")).GroupByKey().Count("n", ktable.Emit(window.OnCommit))
	kstream.From(top, textTopic("other")).MapValuesAsync(2, func(_ context.Context, _, v string) (string, error) { return v, nil }).
		JoinTable(counts, func(v string, _ int64) string { return v })
	var seen string
	seeKeys(counts, func(key string) { seen = key })
	s := speedTaskWith(t, top, &lazyPool{})
	for _, name := range []string{"other", "in"} {
		fetched := []byte("key")
		if err := s.task.Process(name, []plan.Raw{{Key: fetched, Value: []byte("v")}}); err != nil || !s.task.Busy() {
			t.Fatalf("the record of %s does not wait: %v", name, err)
		}
		clear(fetched)
	}
	if _, err := s.task.Seal(); err != nil || seen != "key" {
		t.Errorf("%q was counted: %v", seen, err)
	}
}

func TestValuesShareAllocationsUnlessAStepMayKeepThem(t *testing.T) {
	out, all := textTopic("out"), func(_, _ string) bool { return true }
	for name, c := range map[string]struct {
		shared bool
		build  func(in, other textStream)
	}{
		"filter and map": {true, func(in, _ textStream) { in.Filter(all).MapValues(func(v string) string { return v[1:] }).To(out) }},
		"split":          {true, func(in, _ textStream) { in.Split(all)[0].To(out) }},
		"table join": {true, func(in, other textStream) {
			in.LeftJoinTable(other.ToTable("t"), func(v string, _ opt.V[string]) string { return v }).To(out)
		}},
		"peek":                    {false, func(in, _ textStream) { in.Peek(func(processor.Record[string, string]) {}).To(out) }},
		"a store behind a filter": {false, func(in, _ textStream) { in.Filter(all).ToTable("t") }},
		"a store beside a sink":   {false, func(in, _ textStream) { in.Filter(all).To(out); in.ToTable("t") }},
	} {
		s, source := textTask(t, c.build)
		for i := range s.batch[0] {
			s.batch[0][i].Value = make([]byte, 100)
		}
		if got := testing.AllocsPerRun(2, func() { s.run(t, false) }); got < 1000 != c.shared || source.RecordsForgotten() != c.shared || source.ValuesForgotten() != c.shared {
			t.Errorf("%s: %v allocations for 5000 values of 100 bytes, want them shared: %t", name, got, c.shared)
		}
	}
}

func TestValuesThatBecomeNumbersShareAllocations(t *testing.T) {
	out, length := textTopic("out"), func(v string) int64 { return int64(len(v)) }
	for name, c := range map[string]struct {
		shared bool
		build  func(in, other textStream)
	}{
		"a store of numbers behind a map": {true, func(in, _ textStream) { in.MapValues(length).ToTable("t") }},
		"the same with keys":              {true, func(in, _ textStream) { in.MapValuesWithKey(func(_, v string) int64 { return length(v) }).ToTable("t") }},
		"the same with errors": {true, func(in, _ textStream) {
			in.TryMapValues(func(v string) (int64, error) { return length(v), nil }).ToTable("t")
		}},
		"a sum":                      {true, func(in, _ textStream) { in.GroupByKey().Aggregate("n", agg.Sum(length)) }},
		"a count beside a sink":      {true, func(in, _ textStream) { in.GroupByKey().Count("n"); in.To(out) }},
		"a store of parts of values": {false, func(in, _ textStream) { in.MapValues(func(v string) string { return v[1:] }).ToTable("t") }},
		"an aggregate of texts":      {false, func(in, _ textStream) { in.GroupByKey().Reduce("n", func(_, v string) string { return v }) }},
	} {
		s, source := textTask(t, c.build)
		allocations := func(valueBytes int) float64 {
			for i := range s.batch[0] {
				s.batch[0][i].Value = make([]byte, valueBytes)
			}
			return testing.AllocsPerRun(2, func() { s.run(t, false) })
		}
		others := allocations(1) // such a string needs none, but the checks of invariants do
		if got := allocations(100) - others; got < 1000 != c.shared || source.ValuesForgotten() != c.shared {
			t.Errorf("%s: %v allocations for 5000 values of 100 bytes, want them shared: %t", name, got, c.shared)
		}
	}
}

func TestAJoinWithAGlobalTableKeepsNothingOfItsRecords(t *testing.T) {
	top, first := processor.NewTopology("speed"), func(a, _ string) string { return a }
	kstream.From(top, textTopic("in")).JoinGlobal(ktable.Global(top, "g", textTopic("g")), first, first).To(textTopic("out"))
	if !plan.GraphOf(top).Nodes[0].RecordsForgotten() {
		t.Error("the source copies each value")
	}
}

func TestHeadersAreCopiedOnlyIfAStepMayKeepThem(t *testing.T) {
	type record = processor.Record[string, string]
	out, first := textTopic("out"), func(a, _ string) string { return a }
	read := func(_, v string, _ processor.Headers) string { return v }
	for name, c := range map[string]struct {
		copied bool
		build  func(in, other textStream)
	}{
		"count":            {false, func(in, _ textStream) { in.GroupByKey().Count("n") }},
		"read for a sink":  {false, func(in, _ textStream) { in.MapValuesWithHeaders(read).To(out) }},
		"read for a table": {true, func(in, _ textStream) { in.MapValuesWithHeaders(read).ToTable("t") }},
		"peek":             {true, func(in, _ textStream) { in.Peek(func(record) {}) }},
		"foreach":          {true, func(in, _ textStream) { in.Foreach(func(record) {}) }},
		"try foreach":      {true, func(in, _ textStream) { in.TryForeach(func(record) error { return nil }) }},
		"process": {true, func(in, _ textStream) {
			in.Process("p", func(*processor.Context[string, string], record) error { return nil })
		}},
		"suppress": {true, func(in, _ textStream) { in.GroupByKey().Count("n").Suppress("s", ktable.UntilTimeLimit(time.Hour)) }},
		"suppress per commit": {true, func(in, _ textStream) {
			in.GroupByKey().Count("n", ktable.Emit(window.OnCommit)).Suppress("s", ktable.UntilTimeLimit(time.Hour))
		}},
		"grace": {true, func(in, other textStream) {
			in.JoinTable(other.ToTable("t", ktable.Versioned(time.Hour)), first, kstream.Grace(time.Minute), kstream.Named("j"))
		}},
	} {
		for _, twice := range []bool{false, true} { // two sources of a topic take another way through the task
			top := processor.NewTopology("speed")
			c.build(kstream.From(top, textTopic("in")), kstream.From(top, textTopic("other")))
			if twice {
				kstream.From(top, textTopic("in")).To(out)
			}
			headers := []plan.Header{{Key: "a", Value: []byte("b")}, {Key: "null"}, {Value: []byte{}}}
			fetched := []plan.Raw{{Key: []byte("k"), Value: []byte("v"), Headers: headers}}
			if err := speedTaskOf(t, top).task.Process("in", fetched); err != nil {
				t.Fatal(err)
			}
			got := fetched[0].Headers
			if copied := &got[0].Value[0] != &headers[0].Value[0]; copied != c.copied || !reflect.DeepEqual(got, headers) {
				t.Errorf("%s, read twice %t: the headers are %q, and copied: %t", name, twice, got, copied)
			}
		}
	}
}
