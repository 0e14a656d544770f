// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// written writes the changes of a table with their keys as text.
func written[K any](t *ktable.KTable[K, string], to string) {
	kstream.FromTable(t).SelectKey(func(k K, _ text) string { return fmt.Sprint(k) }).To(withNulls(to))
}

func withoutTombstones(top *processor.Topology, name string) plainStream {
	return kstream.From(top, named(name)).OnError(processor.Skip())
}

// The model of a cogroup is the aggregation of the merged streams, which the tests of windows compare with naive ones.
func TestACogroupIsTheAggregationOfAllItsStreams(t *testing.T) {
	crashsim.Trials(t, 60, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		top, empty := processor.NewTopology("app"), func() string { return "" }
		l, r := withoutTombstones(top, "l"), withoutTombstones(top, "r")
		co := l.GroupByKey().Cogroup(concat).And(r.GroupByKey(), func(a, v string) string { return a + strings.ToUpper(v) })
		one := l.Merge(r.MapValues(strings.ToUpper)).GroupByKey()
		size, grace := ms(2+rnd.Int64N(20)), ms(rnd.Int64N(20))
		emit := []window.EmitMode{window.OnUpdate, window.OnCommit, window.OnClose}[rnd.IntN(3)]
		switch kind := rnd.IntN(5); kind {
		case 3:
			w := window.Session(size).Grace(grace)
			written(co.Sessions(w).Emit(emit).Aggregate("co", empty, concat), "got")
			written(one.Sessions(w).Emit(emit).Reduce("one", concat), "want")
		case 4:
			w := window.Count(4).Every(2)
			written(co.CountWindows(w).Emit(emit).Aggregate("co", empty), "got")
			written(one.CountWindows(w).Emit(emit).Aggregate("one", agg.Of(empty, concat)), "want")
		default:
			w := []window.TimeSpec{window.Tumbling(size), window.Hopping(size, ms(2)), window.Sliding(size)}[kind].Grace(grace)
			written(co.Windowed(w).Emit(emit).Aggregate("co", empty), "got")
			written(one.Windowed(w).Emit(emit).Reduce("one", concat), "want")
		}
		co.Aggregate("plain", empty).To(named("plain"))
		cfg.Partitions = 2
		run, all, plain := crashsim.New(t, rnd, top, cfg), randomInput(rnd, 100, "l", "r"), rows{}
		send(run, all)
		for _, in := range all {
			if in.Value.OK {
				plain[in.Key] += map[string]string{"l": in.Value.Value, "r": strings.ToUpper(in.Value.Value)}[in.topic]
			}
		}
		same(t, "rows", plain, compacted(run.Read(withNulls("plain"))))
		want := compacted(run.Read(withNulls("want")))
		if same(t, "windows", want, compacted(run.Read(withNulls("got")))); len(want) == 0 {
			t.Error("no window has a result")
		}
	})
}

// Sessions merge, and windows expire: a group has the rows that the table's topic has.
func TestGroupsOfWindowsFollowTheirRows(t *testing.T) {
	crashsim.Trials(t, 60, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		top := processor.NewTopology("app")
		in, size, grace := withoutTombstones(top, "l").GroupByKey(), ms(2+rnd.Int64N(20)), ms(rnd.Int64N(20))
		emit := []window.EmitMode{window.OnUpdate, window.OnCommit, window.OnClose}[rnd.IntN(3)]
		kind := rnd.IntN(3)
		if kind == 2 {
			regrouped(in.Sessions(window.Session(size).Grace(grace)).Emit(emit).Reduce("rows", concat))
		} else {
			w := []window.TimeSpec{window.Hopping(size, ms(2)), window.Sliding(size)}[kind].Grace(grace)
			regrouped(in.Windowed(w).Emit(emit).Reduce("rows", concat))
		}
		run, want := crashsim.New(t, rnd, top, cfg), rows{}
		send(run, randomInput(rnd, 50, "l"))
		for _, v := range compacted(run.Read(withNulls("rows"))) {
			want[v[:1]] = members.Add(want[v[:1]], v)
		}
		same(t, fmt.Sprint("groups of kind ", kind, " ", emit), want, compacted(run.Read(withNulls("groups"))))
	})
}

// Count windows know what they have sent on, unless they send at commits. A copy of their rows would keep every window for good.
func TestGroupsOfCountWindowsKeepNoCopyOfTheRows(t *testing.T) {
	crashsim.Trials(t, 12, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		top := processor.NewTopology("app")
		emit := []window.EmitMode{window.OnUpdate, window.OnCommit, window.OnClose}[rnd.IntN(3)]
		spec := window.Count(3).Every(1 + rnd.IntN(3)).OrAfter(ms(20))
		windows := kstream.From(top, named("l")).GroupByKey().CountWindows(spec).Emit(emit).Reduce("rows", concat)
		if emit == window.OnCommit {
			windows = windows.MapValues(unchanged, ktable.Store("groups-rows"), ktable.NoExpiry())
		}
		regrouped(windows)
		copied := slices.ContainsFunc(plan.GraphOf(top).Nodes, func(n *plan.Node) bool { return n.Name == "groups-rows" })
		same(t, "rows are copied", emit == window.OnCommit, copied)
		run, want := crashsim.New(t, rnd, top, cfg), rows{}
		send(run, randomInput(rnd, 50, "l"))
		for _, v := range compacted(run.Read(withNulls("rows"))) {
			want[v[:1]] = members.Add(want[v[:1]], v)
		}
		same(t, "groups", want, compacted(run.Read(withNulls("groups"))))
	})
}

func regrouped[K any](t *ktable.KTable[K, string]) {
	written(t, "rows")
	t.GroupBy("groups", func(_ K, v string) string { return v[:1] }).
		Aggregate("groups", members, ktable.NoExpiry(), ktable.DeleteIf(func(a string) bool { return a == "" })).To(named("groups"))
}
