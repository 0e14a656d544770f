// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"iter"
	"strings"
	"testing"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// Results have the headers of the record that made them come, as in Kafka Streams.
func TestResultsHaveTheHeadersOfTheirRecord(t *testing.T) {
	type in = *kstream.KStream[string, string]
	type grouped = *kstream.Grouped[string, string]
	same := func(v string) string { return v }
	join := func(l, r string) string { return l + r }
	left := func(l string, r opt.V[string]) string { return l + r.Value }
	joined := topic.Of[string, string]("joined")
	counts := func(g grouped, options ...ktable.OptionFor[int64]) {
		g.Count("n", options...).To(topic.Of[string, int64]("out"))
	}
	windows := func(w *kstream.TimeWindowed[string, string]) {
		w.Count("n").To(topic.Of[window.Key[string], int64]("out"))
	}
	sessions := func(w *kstream.SessionWindowed[string, string]) {
		w.Count("n").To(topic.Of[window.SessionKey[string], int64]("out"))
	}
	out := topic.Of[string, string]("out")

	// The records are a at 1 ms, b at 2, c at 30 and d at 31, with their names in a header, of one key;
	// "joined" has j at 1 ms before them.
	for _, tt := range []struct {
		name, want string
		build      func(top *processor.Topology, s in)
	}{
		{"map", "a b c d", func(_ *processor.Topology, s in) {
			s.Map(func(k, v string) (string, string) { return k, v }).MapValues(same).To(out)
		}},
		{"flat map", "a a b b c c d d", func(_ *processor.Topology, s in) {
			s.FlatMapValues(func(v string) []string { return []string{v, v} }).To(out)
		}},
		{"flat map with keys", "a b c d", func(_ *processor.Topology, s in) {
			s.FlatMap(func(k, v string) iter.Seq2[string, string] {
				return func(yield func(string, string) bool) { yield(k, v) }
			}).To(out)
		}},
		{"split and merge", "a b c d", func(_ *processor.Topology, s in) {
			yes, no := s.Branch(func(_, v string) bool { return v < "c" })
			yes.Merge(no).To(out)
		}},
		{"repartition", "a b c d", func(_ *processor.Topology, s in) { s.Repartition("again").To(out) }},
		{"try", "a b c d", func(_ *processor.Topology, s in) {
			s.TryMapValues(func(v string) (string, error) { return v, nil }).To(out)
		}},
		{"process", "a b c d", func(_ *processor.Topology, s in) {
			s.Process("p", func(pc *processor.Context[string, string], r word) error { return pc.Forward(r) }).To(out)
		}},
		{"group by another key, and count", "a b c d", func(_ *processor.Topology, s in) {
			counts(s.GroupBy("by", func(_, _ string) string { return "k2" }))
		}},
		{"count once a commit", "-", func(_ *processor.Topology, s in) { counts(s.GroupByKey(), ktable.Emit(window.OnCommit)) }},
		{"tumbling", "a b c d", func(_ *processor.Topology, s in) { windows(s.GroupByKey().Windowed(window.Tumbling(ms(10)).Grace(0))) }},
		{"tumbling, on close", "c", func(_ *processor.Topology, s in) {
			windows(s.GroupByKey().Windowed(window.Tumbling(ms(10)).Grace(0)).Emit(window.OnClose))
		}},
		{"sliding", "a b b c d d", func(_ *processor.Topology, s in) { windows(s.GroupByKey().Windowed(window.Sliding(ms(10)).Grace(0))) }},
		{"sessions", "a b b c d d", func(_ *processor.Topology, s in) { sessions(s.GroupByKey().Sessions(window.Session(ms(10)).Grace(0))) }},
		{"sessions, on close", "c", func(_ *processor.Topology, s in) {
			sessions(s.GroupByKey().Sessions(window.Session(ms(10)).Grace(0)).Emit(window.OnClose))
		}},
		{"count windows", "a b c d", func(_ *processor.Topology, s in) {
			s.GroupByKey().CountWindows(window.Count(2)).Emit(window.OnUpdate).Count("n").To(topic.Of[window.CountKey[string], int64]("out"))
		}},
		{"table", "a b c d", func(_ *processor.Topology, s in) {
			s.ToTable("t").MapValues(same).Filter(func(_, _ string) bool { return true }).To(out)
		}},
		{"suppress", "b", func(_ *processor.Topology, s in) {
			s.GroupByKey().Windowed(window.Tumbling(ms(10)).Grace(0)).Count("n").Suppress("held", ktable.UntilWindowCloses()).
				To(topic.Of[window.Key[string], int64]("out"))
		}},
		{"join of streams", "a b", func(top *processor.Topology, s in) {
			s.Join("j", kstream.From(top, joined), window.Within(ms(10)).Grace(0), join).To(out)
		}},
		{"left join of streams", "a b", func(top *processor.Topology, s in) {
			s.LeftJoin("j", kstream.From(top, joined), window.Within(ms(10)).Grace(0), left).To(out)
		}},
		{"join with a table", "a b c d", func(top *processor.Topology, s in) {
			s.JoinTable(ktable.From(top, "t", joined), join).To(out)
		}},
		{"join with a global table", "a b c d", func(top *processor.Topology, s in) {
			s.JoinGlobal(ktable.Global(top, "t", joined), func(k, _ string) string { return k }, join).To(out)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			top := processor.NewTopology("app")
			tt.build(top, kstream.From(top, words))
			d := testdriver.New(t, top)
			named := func(name string, at int64) word {
				return word{Key: "k", Value: name, Timestamp: at, Headers: []processor.Header{{Key: "name", Value: []byte(name)}}}
			}
			if strings.Contains(tt.name, "join") {
				d.Pipe(joined, named("j", 1))
			}
			for _, r := range []word{named("a", 1), named("b", 2), named("c", 30), named("d", 31)} {
				d.Pipe(words, r)
			}
			d.Commit()
			var got []string
			for r, ok := d.ReadBytes("out"); ok; r, ok = d.ReadBytes("out") {
				name := "-"
				for _, h := range r.Headers {
					name = string(h.Value)
				}
				got = append(got, name)
			}
			if got := strings.Join(got, " "); got != tt.want {
				t.Errorf("results of %q, want %q", got, tt.want)
			}
		})
	}
}
