// SPDX-License-Identifier: Apache-2.0

package agg_test

import (
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/DataDog/sketches-go/ddsketch"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/aggtraits"
	"github.com/millrace/millrace/internal/testkit/property"
)

// followsModel makes aggregates of earlier ones in all ways that g has. In the end each must be right for its values:
// so no change has shown in another one.
func followsModel[A any](t *testing.T, name string, g agg.WithMerge[int64, A], right func(a A, sorted []int64) bool) {
	type version struct {
		a      A
		values []int64
	}
	t.Run(name, property.MakeCheck(func(t *rapid.T) {
		rnd := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		all := []version{{a: g.Init()}}
		remover, removes := g.(agg.WithRemove[int64, A])
		for range 25 {
			from, other := &all[rnd.IntN(len(all))], all[rnd.IntN(len(all))]
			v := version{from.a, slices.Clone(from.values)}
			switch op := rnd.IntN(5); {
			case op == 0:
				v = version{g.Combine(v.a, other.a), append(v.values, other.values...)}
			case op == 1:
				v.a = stored(t, v.a)
			case op == 2 && removes && len(v.values) > 0:
				for range 1 + rnd.IntN(len(v.values)) {
					v = version{remover.Subtract(v.a, v.values[0]), v.values[1:]}
				}
			default: // the copy stays, and the original is changed
				v.a = g.Own(v.a)
				for range rnd.IntN(60) {
					x := rnd.Int64N(400) - 100
					from.a, from.values = g.AddOwned(from.a, x), append(from.values, x)
				}
			}
			all = append(all, v)
		}
		for _, v := range all {
			if slices.Sort(v.values); !right(v.a, v.values) {
				t.Fatalf("got %s of %v", asJSON(v.a), v.values)
			}
		}
	}))
}

func TestAggregatesAreThoseOfTheirValues(t *testing.T) {
	top := func(r agg.Ranking[int64], sorted []int64) bool {
		slices.Reverse(sorted)
		return slices.Equal(r.Values(), sorted[:min(5, len(sorted))])
	}
	followsModel(t, "Top", agg.Top(5, self), top)
	followsModel(t, "TopRows", agg.TopRows(5, self), top)
	followsModel(t, "Average", agg.Average(self), func(m agg.Mean, values []int64) bool {
		return m.Value() == float64(fold(agg.Sum(self), values...))/float64(max(len(values), 1))
	})
	followsModel(t, "DistinctCount", agg.DistinctCount(self), func(d agg.Distinct, sorted []int64) bool {
		return d.Count() == int64(len(slices.Compact(sorted)))
	})
	approx := agg.ApproxDistinctCount(self)
	followsModel(t, "ApproxDistinctCount", approx, func(e agg.Estimate, sorted []int64) bool {
		ids := slices.Compact(sorted)
		if len(ids) <= 128 {
			return e.Count() == int64(len(ids))
		}
		return e.Count() == fold(approx, ids...).Count()
	})
	followsModel(t, "Quantiles", agg.Quantiles(self), func(d agg.Distribution, sorted []int64) bool {
		if len(sorted) == 0 {
			return d.Count() == 0 && math.IsNaN(d.Quantile(0.5))
		}
		return d.Count() == int64(len(sorted)) && !slices.ContainsFunc([]float64{0, 0.1, 0.5, 0.99, 1}, func(q float64) bool {
			return !near(d.Quantile(q), float64(sorted[max((int(math.Round(100*q))*len(sorted)+99)/100-1, 0)]), 0.010001)
		})
	})
}

func near(got, want, share float64) bool { return math.Abs(got-want) <= share*math.Abs(want) }

func same[T any](v T) T { return v }

func TestEstimatesAreWithinThreeStandardErrors(t *testing.T) {
	g := agg.ApproxDistinctCount(self)
	e := g.Init()
	for n := int64(1); n <= 1_000_000; n++ {
		if e = g.Add(e, n); n%200 == 0 && !near(float64(e.Count()), float64(n), 0.024) {
			t.Fatalf("Count() = %d, want about %d", e.Count(), n)
		}
	}
	if b, _ := e.MarshalBinary(); len(b) > 1+16<<10 || stored(t, e).Count() != e.Count() {
		t.Errorf("stored in %d bytes it counts %d, want %d", len(b), stored(t, e).Count(), e.Count())
	}
}

func TestQuantilesAreThoseOfTheLibrarysSketch(t *testing.T) {
	sketch, err := ddsketch.LogUnboundedDenseDDSketch(0.01)
	if err != nil {
		t.Fatal(err)
	}
	g, rnd := agg.Quantiles(same[float64]), rand.New(rand.NewPCG(1, 2))
	d := g.Init()
	for range 5000 {
		x := math.Exp(20 * rnd.NormFloat64())
		if d = g.AddOwned(d, x); sketch.Add(x) != nil {
			t.Fatal("the sketch refuses", x)
		}
	}
	for q := 0.0; q <= 1; q += 1.0 / 64 {
		n := float64(d.Count())
		index := max(math.Ceil(q*n)-1, 0) // the library rounds q*(n-1) down
		if want, _ := sketch.GetValueAtQuantile(min((index+0.5)/(n-1), 1)); d.Quantile(q) != want {
			t.Errorf("Quantile(%v) = %v, want %v", q, d.Quantile(q), want)
		}
	}
}

func TestUnusualValues(t *testing.T) {
	odd := []float64{math.NaN(), -2, math.Inf(1), 0, -0.5, 7}
	distinct, rows := agg.DistinctCount(self), agg.TopRows(2, self)
	for _, c := range []struct {
		got  any
		want string
	}{
		{fold(agg.Average(same[float64]), odd...).Value(), "1.125"},
		{fold(agg.Quantiles(same[float64]), odd...).Count(), "4"},
		{fold(agg.Quantiles(same[float64]), -math.MaxFloat64, 5e-324, math.MaxFloat64).Quantile(0.5), "0"},
		{fold(agg.Top(6, func(i int64) float64 { return odd[i] }), 0, 1, 2, 3, 4, 5).Values(), "[2,5,3,4,1,0]"},
		{fold(agg.Top(2, func(i int64) uint64 { return uint64(i) }), 1, -2, -1).Values(), "[-1,-2]"},
		{fold(agg.Top(2, func(int64) int8 { return 0 }), 3, 2, 1).Values(), "[1,2]"},
		{fold(agg.Top(2, (*Order).Total), nil).Values(), "[]"},
		{distinct.Add(distinct.Subtract(distinct.Init(), 1), 1).Count(), "1"},
		{rows.Subtract(fold(rows, 1), 2).Values(), "[1]"},
	} {
		if got := asJSON(c.got); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestWrongAggregatorsSayWhy(t *testing.T) {
	for want, err := range map[string]error{
		"agg.Top: n is 0":                  check(agg.Top(0, self), ""),
		"agg.TopRows: n is -1":             check(agg.TopRows(-1, self), ""),
		"agg.Average: the function is nil": check(agg.Average[int64, int64](nil), ""),
		"quantile 99 is not between":       check(agg.Quantiles(self, 99), ""),
		"a float is not canonical":         check(agg.DistinctCount(same[float64]), ""),
		"holds its result only":            check(agg.ApproxDistinctCount(self), "json(agg.Estimate)"),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// bytesPerRecord returns what a record allocates in a session of 20,000 values, where others hold each result.
func bytesPerRecord[A any](g agg.WithMerge[int64, A]) uint64 {
	a := g.Init()
	for i := range int64(20_000) {
		a = g.AddOwned(a, i*i)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range int64(1000) {
		a = g.Add(g.Combine(g.Init(), a), i*i*i)
	}
	runtime.ReadMemStats(&after)
	return (after.TotalAlloc - before.TotalAlloc) / 1000
}

func TestARecordDoesNotCopyTheWholeAggregate(t *testing.T) {
	for name, n := range map[string]uint64{
		"TopRows": bytesPerRecord(agg.TopRows(3, self)), "DistinctCount": bytesPerRecord(agg.DistinctCount(self)),
		"Quantiles": bytesPerRecord(agg.Quantiles(self)), "ApproxDistinctCount": bytesPerRecord(agg.ApproxDistinctCount(self)),
		"TopBy": bytesPerRecord(agg.TopBy(3, self, self)) / 2, // it has two trees
	} {
		if n > 6000 {
			t.Errorf("%s allocates %d bytes per record", name, n)
		}
	}
}

func check[V, A any](g agg.Any[V, A], encoding string) error {
	return aggtraits.Of[V, A](g).Check(encoding)
}
