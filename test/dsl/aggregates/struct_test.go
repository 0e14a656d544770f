// SPDX-License-Identifier: Apache-2.0

package aggregates_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type stats struct {
	Count   int64
	Leaders agg.Leaders[string, float64]
}

func digit(x float64) string { return fmt.Sprint(int(x) % 10) }

var statsOfPrices = agg.Struct(func(s *stats, f *agg.Fields[float64]) {
	f.Set(&s.Count, agg.Count[float64]())
	f.Set(&s.Leaders, agg.TopBy(3, digit, price))
})

func statsLine(start int64, s stats) string {
	text, _ := json.Marshal(s)
	return fmt.Sprint(start, " ", string(text))
}

func TestWindowsOfAStructGiveTheirResultsOnceThroughCrashes(t *testing.T) {
	hops, sessions := topic.Of[string, string]("hops"), topic.Of[string, string]("sessions")
	crashsim.Trials(t, 6, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		top := processor.NewTopology("stats")
		grouped := kstream.From(top, prices).GroupByKey()
		grouped.Windowed(window.Hopping(200*time.Millisecond, 100*time.Millisecond).Grace(time.Second)).Emit(window.OnClose).
			Aggregate("hops", statsOfPrices).
			MapTo(hops, func(w window.Key[string], s stats) (string, string) { return w.Key, statsLine(w.Start, s) })
		grouped.Sessions(window.Session(10*time.Millisecond).Grace(time.Second)).Emit(window.OnClose).
			Aggregate("sessions", statsOfPrices).
			MapTo(sessions, func(w window.SessionKey[string], s stats) (string, string) { return w.Key, statsLine(w.Start, s) })

		run, whole, byStart := crashsim.New(t, rnd, top, cfg), stats{}, map[int64]stats{}
		for _, i := range rnd.Perm(60) { // in the end all sessions have merged
			at, x := 1000+10*int64(i), rnd.Float64()*100
			run.Send(prices, processor.Record[string, float64]{Key: "a", Value: x, Timestamp: at})
			whole = statsOfPrices.Add(whole, x)
			for _, start := range []int64{at / 100 * 100, at/100*100 - 100} {
				byStart[start] = statsOfPrices.Add(byStart[start], x)
			}
		}
		run.Send(prices, processor.Record[string, float64]{Key: "a", Timestamp: 100_000})
		run.Settle()

		var got, want []string
		for start := int64(900); start < 1600; start += 100 {
			want = append(want, statsLine(start, byStart[start]))
		}
		for _, r := range slices.Concat(run.Read(hops), run.Read(sessions)) {
			got = append(got, r.Value)
		}
		if diff := cmp.Diff(append(want, statsLine(1000, whole)), got); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
	})
}

func TestMapToWritesNothingForADeletion(t *testing.T) {
	top, out := processor.NewTopology("cheap"), topic.Of[string, string]("out")
	kstream.From(top, prices).ToTable("rows").Filter(func(_ string, x float64) bool { return x < 10 }).
		MapTo(out, func(key string, x float64) (string, string) { return digit(x), key })
	d := testdriver.New(t, top)
	for i, x := range []float64{1, 20, 3} {
		d.Pipe(prices, processor.Record[string, float64]{Key: "a", Value: x, Timestamp: int64(i)})
	}
	want := []processor.Record[string, string]{{Key: "1", Value: "a"}, {Key: "3", Value: "a", Timestamp: 2}}
	if diff := cmp.Diff(want, d.ReadAll(out)); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if compacted := plan.TableTopics(plan.GraphOf(top).Nodes); slices.Contains(compacted, "out") {
		t.Error("the topic would be compacted, and keep only the last result of each key")
	}
}

func TestAStructUsesSlicesAndCombinesRecordsIfAllItsFieldsCan(t *testing.T) {
	type totals struct {
		Count int64
		Most  opt.V[float64]
		Sum   float64
	}
	for _, rounds := range []bool{false, true} {
		top := processor.NewTopology("totals")
		kstream.From(top, prices).GroupBy("all", func(string, float64) string { return "all" }).
			Windowed(window.Hopping(time.Minute, time.Second)).Emit(window.OnClose).
			Aggregate("totals", agg.Struct(func(s *totals, f *agg.Fields[float64]) {
				f.Set(&s.Count, agg.Count[float64]())
				if f.Set(&s.Most, agg.Max(price)); rounds {
					f.Set(&s.Sum, agg.Sum(price))
				}
			}))
		description, err := top.Describe()
		if err != nil {
			t.Fatal(err)
		}
		sliced := strings.Contains(fmt.Sprintf("%#v", description), ",slices1=")
		combined := slices.ContainsFunc(plan.GraphOf(top).Nodes, func(n *plan.Node) bool { return n.Partials != nil && n.Partials.Slice != nil })
		if sliced == rounds || combined == rounds {
			t.Errorf("with a sum of floats: %v; slices: %v; combined: %v", rounds, sliced, combined)
		}
	}
}

func TestEachSumOfAStructRecoversFromARowThatWasCorrected(t *testing.T) {
	type sums struct {
		Stats stats
		Sum   float64
		Mean  agg.Mean
	}
	top := processor.NewTopology("sums")
	kstream.From(top, prices).ToTable("rows").GroupBy("all", func(string, float64) string { return "all" }).
		Aggregate("sums", agg.Struct(func(s *sums, f *agg.Fields[float64]) {
			f.Set(&s.Stats, statsOfPrices)
			f.Set(&s.Sum, agg.Sum(func(x float64) float64 { return -x }))
			f.Set(&s.Mean, agg.Average(price))
		}))
	d := testdriver.New(t, top)
	for _, r := range []processor.Record[string, float64]{{Key: "a", Value: 20}, {Key: "b", Value: 1e18}, {Key: "b", Value: 22}} {
		d.Pipe(prices, r)
		d.Commit()
	}
	got, _ := d.Get(state.KeyValue[string, sums]("sums"), "all")
	leaders := fmt.Sprint(got.Stats.Leaders.Values())
	if got.Stats.Count != 2 || leaders != "[{2 22} {0 20}]" || got.Sum != -42 || got.Mean.Value() != 21 || exactSums(d, "sums") != 0 {
		t.Errorf("got %+v with %s; %d exact sums stay", got, leaders, exactSums(d, "sums"))
	}
}

func TestAStructLacksTheAbilitiesThatAFieldLacks(t *testing.T) {
	type latest struct{ Price opt.V[float64] }
	g := agg.Struct(func(l *latest, f *agg.Fields[float64]) { f.Set(&l.Price, agg.Last[float64]()) })

	top := processor.NewTopology("wrong")
	in := kstream.From(top, prices)
	in.GroupByKey().Sessions(window.Session(time.Minute)).Aggregate("sessions", g)
	in.ToTable("rows").GroupBy("all", func(string, float64) string { return "all" }).Aggregate("groups", g)
	for _, want := range []string{"latest.Price cannot merge", "latest.Price cannot remove values", "struct_test.go"} {
		if err := top.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}

	top = processor.NewTopology("overlapping")
	kstream.From(top, prices).GroupByKey().CountWindows(window.Count(2).Every(1)).Aggregate("pairs", g).
		MapTo(topic.Of[string, float64]("out"), func(w window.CountKey[string], l latest) (string, float64) { return w.Key, l.Price.Value })
	d := testdriver.New(t, top)
	for _, x := range []float64{1, 2, 3} {
		d.Pipe(prices, processor.Record[string, float64]{Key: "a", Value: x})
	}
	if got := d.ReadAll(topic.Of[string, float64]("out")); len(got) != 2 || got[0].Value != 2 || got[1].Value != 3 {
		t.Errorf("count windows, which merge only if they can, give %v", got)
	}
}
