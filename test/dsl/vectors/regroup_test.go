// SPDX-License-Identifier: Apache-2.0

package vectors

import (
	"maps"
	"strconv"
	"strings"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

func init() { maps.Copy(goldenTopologies, goldenRegrouped) }

// group is what stands before the colon of a value, none for "#".
func group(_ text, v string) text {
	g, _, _ := strings.Cut(v, ":")
	return opt.V[string]{Value: g, OK: !strings.HasPrefix(v, "#")}
}

func points(v string) int64 {
	_, digits, _ := strings.Cut(v, ":")
	n, _ := strconv.ParseInt(digits, 10, 64)
	return n
}

func sumByGroup(t *ktable.KTable[text, string]) {
	t.GroupBy("rp", group).Aggregate("st", agg.Sum(points)).To(topic.Of[text, int64]("out"))
}

// sumByPrefix is sumByGroup with "#" as a group like others.
func sumByPrefix(t *ktable.KTable[text, string]) {
	t.GroupBy("rp", func(k text, v string) text { return opt.Some(group(k, v).Value) }).Aggregate("st", agg.Sum(points)).To(topic.Of[text, int64]("out"))
}

func joined(x, y string) string { return x + "+" + y }

func joinedLeft(x string, y text) string { return x + "+" + java(y) }

func joinedOuter(x, y text) string { return java(x) + "+" + java(y) }

// joinedTables are two tables that are joined as kind says.
func joinedTables(kind string, names [2]string, options ...ktable.OptionFor[string]) func(params) goldenTopology {
	return func(params) goldenTopology {
		t := processor.NewTopology("golden")
		l, r := table(t, names[0], "l"), table(t, names[1], "r")
		var out *ktable.KTable[text, string]
		switch kind {
		case "inner":
			out = l.Join(r, joined, options...)
		case "left":
			out = l.LeftJoin(r, joinedLeft, options...)
		case "outer":
			out = l.OuterJoin(r, joinedOuter, options...)
		}
		out.To(outPlain)
		return goldenTopology{t, map[string]func(*testdriver.Driver) []vectorRow{
			"lst": rows[text, string]("lst"), "rst": rows[text, string]("rst"), "st": rows[text, string]("st"),
		}}
	}
}

// alsoStore adds the rows of a further store to a topology's.
func alsoStore[V any](name string, of func(params) goldenTopology) func(params) goldenTopology {
	return func(p params) goldenTopology {
		g := of(p)
		g.stores[name] = rows[text, V](name)
		return g
	}
}

var stored, bare = [2]string{"lst", "rst"}, [2]string{"l", "r"}

var goldenRegrouped = map[string]func(params) goldenTopology{
	"tt_inner":       joinedTables("inner", stored, ktable.Store("st")),
	"tt_left":        joinedTables("left", stored, ktable.Store("st")),
	"tt_outer":       joinedTables("outer", stored, ktable.Store("st")),
	"tt_inner_unmat": joinedTables("inner", bare),
	"tt_left_unmat":  joinedTables("left", bare),
	"tt_outer_unmat": joinedTables("outer", bare),
	"tt_multi": goldenProgram[string](func(t *processor.Topology) {
		table(t, "l", "l").LeftJoin(table(t, "r", "r"), joinedLeft).
			OuterJoin(table(t, "m", "m"), func(x, y text) string { return "<" + java(x) + "|" + java(y) + ">" }, ktable.Store("st")).
			To(outPlain)
	}),
	"tt_join_then_group": goldenProgram[int64](func(t *processor.Topology) {
		table(t, "lst", "l").
			Join(table(t, "rst", "r"), func(x, y string) string { return x[:2] + "/" + y[:2] }).
			GroupBy("rp", func(_ text, v string) text { return opt.Some(v) }).
			Count("st").To(topic.Of[text, int64]("out"))
	}),
	"tt_windowed": goldenProgram[int64](func(t *processor.Topology) {
		counts := func(topic, store string) *ktable.KTable[window.Key[text], int64] {
			return stream(t, topic).GroupByKey().Windowed(window.Tumbling(ms(10)).Grace(ms(5))).Count(store)
		}
		counts("l", "lst").LeftJoin(counts("r", "rst"), func(x int64, y opt.V[int64]) string {
			if !y.OK {
				return strconv.FormatInt(x, 10) + "+null"
			}
			return strconv.FormatInt(x, 10) + "+" + strconv.FormatInt(y.Value, 10)
		}).To(topic.Windowed[text, string]("out", ms(10)))
	}),
	"table_group_sum": alsoStore[string]("src", goldenProgram[int64](func(t *processor.Topology) { sumByGroup(table(t, "src", "in")) })),
	"table_group_concat": goldenProgram[string](func(t *processor.Topology) {
		log := func(sign string) func(string, string) string {
			return func(a, v string) string {
				_, n, _ := strings.Cut(v, ":")
				return tail(a+sign+n, 16)
			}
		}
		table(t, "src", "in").GroupBy("rp", group).
			Aggregate("st", agg.Of(func() string { return "" }, log("+")).Remove(log("-"))).To(outPlain)
	}),
	"table_group_count": goldenProgram[int64](func(t *processor.Topology) {
		table(t, "src", "in").GroupBy("rp", group).Count("st").To(topic.Of[text, int64]("out"))
	}),
	"table_group_reduce": goldenProgram[int64](func(t *processor.Topology) {
		table(t, "src", "in").
			MapValues(func(v string) grouped { g, _, _ := strings.Cut(v, ":"); return grouped{g, points(v)} }).
			GroupBy("rp", func(_ text, v grouped) text {
				return opt.V[string]{Value: v.Group, OK: !strings.HasPrefix(v.Group, "#")}
			}).
			Reduce("groups", func(a, v grouped) grouped { return grouped{a.Group, a.N + v.N} }, func(a, v grouped) grouped { return grouped{a.Group, a.N - v.N} }).
			MapValues(func(v grouped) int64 { return v.N }, ktable.Store("st")).
			To(topic.Of[text, int64]("out"))
	}),
	"table_filter_group_sum": goldenProgram[int64](func(t *processor.Topology) {
		sumByPrefix(table(t, "src", "in").Filter(func(_ text, v string) bool { return points(v) > 4 }))
	}),
	"suppress_group_agg": goldenProgram[int64](func(t *processor.Topology) {
		sumByPrefix(table(t, "src", "in").Suppress("held", ktable.UntilTimeLimit(ms(5))))
	}),
	"stream_count_regroup": alsoStore[int64]("c1", goldenStore[int64]("c2", func(t *processor.Topology) {
		stream(t, "in").GroupByKey().Count("c1").
			GroupBy("rp", func(_ text, n int64) text { return opt.Some([]string{"even", "odd"}[n%2]) }).
			Count("c2").To(topic.Of[text, int64]("out"))
	})),
	"window_table_regroup": goldenStore[int64]("st2", func(t *processor.Topology) {
		stream(t, "in").GroupByKey().Windowed(window.Tumbling(ms(10)).Grace(ms(5))).Count("st").
			GroupBy("rp", func(k window.Key[text], _ int64) text { return opt.Some("w" + strconv.FormatInt(k.Start, 10)) }).
			Aggregate("st2", agg.Sum(func(n int64) int64 { return n }), ktable.NoExpiry()).To(topic.Of[text, int64]("out"))
	}),
	"suppress_top": goldenStore[string]("last", func(t *processor.Topology) {
		in := stream(t, "in")
		counts := in.GroupByKey().Windowed(window.Tumbling(ms(10)).Grace(0)).Count("st").Suppress("held", ktable.UntilWindowCloses())
		last := kstream.FromTable(counts).
			Filter(func(_ window.Key[text], n opt.V[int64]) bool { return n.Value >= 2 }).
			Map(func(k window.Key[text], n opt.V[int64]) (text, string) {
				return k.Key, strconv.FormatInt(n.Value, 10) + "@" + strconv.FormatInt(k.Start, 10)
			}).
			ToTable("last")
		in.LeftJoinTable(last, func(v text, l text) string { return java(v) + "/" + java(l) }).To(outPlain)
	}),
}

// A grouped is a number with its group.
type grouped struct {
	Group string
	N     int64
}
