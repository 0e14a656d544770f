// SPDX-License-Identifier: Apache-2.0

package windows

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func TestAggregatesOfATableFollowItsRowsThroughCrashes(t *testing.T) {
	self := func(v int64) int64 { return v }
	out := topic.Of[key, string]("out")
	crashsim.Trials(t, 10, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		top := processor.NewTopology("app")
		table := kstream.From(top, input).GroupByKey().Fold("rows", func(_, v value) value { return value{Value: v.Value, OK: v.Value > 3} })
		group := func(name string) *ktable.Grouped[key, int64] {
			return table.GroupBy("by-"+name, func(key, int64) key { return opt.Some(name) })
		}
		group("top").Aggregate("top", agg.TopRows(3, self)).EmitEvery("held", time.Second).
			MapValues(func(r agg.Ranking[int64]) string { return fmt.Sprint(r.Values()) }).To(out)
		group("distinct").Aggregate("distinct", agg.DistinctCount(self)).
			MapValues(func(d agg.Distinct) string { return fmt.Sprint(d.Count()) }).To(out)
		group("least").Aggregate("least", agg.Quantiles(self)).
			MapValues(func(d agg.Distribution) string { return fmt.Sprintf("%.0f", d.Quantile(0)) }).To(out)
		cfg.Partitions = 2
		run, rows := crashsim.New(t, rnd, top, cfg), map[string]int64{"stays": 9}
		run.Send(input, event{"stays", 9, 0}.record())
		for range 4 {
			for range 12 {
				e := event{fmt.Sprint(rnd.IntN(8)), 1 + rnd.Int64N(12), rnd.Int64N(100)}
				run.Send(input, e.record())
				if rows[e.key] = e.value; e.value <= 3 {
					delete(rows, e.key)
				}
			}
			run.Pass(time.Second)
			values, got := slices.Sorted(maps.Values(rows)), map[string]string{}
			slices.Reverse(values)
			want := map[string]string{"top": fmt.Sprint(values[:min(3, len(values))]), "least": fmt.Sprint(slices.Min(values))}
			want["distinct"] = fmt.Sprint(len(slices.Compact(values)))
			for _, r := range run.Read(out) {
				got[r.Key.Value] = r.Value
			}
			if !maps.Equal(got, want) {
				t.Fatalf("got %v, want %v", got, want)
			}
		}
	})
}
