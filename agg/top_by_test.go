// SPDX-License-Identifier: Apache-2.0

package agg_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// driver gives keys of different lengths, of which some begin with others, and one is empty.
func driver(x int64) string { return strings.TrimLeft(strconv.FormatInt((x+100)%120, 10), "0") }

// naiveLeaders sums without rounding, and sorts all keys.
func naiveLeaders[N int64 | float64](n int, values []int64, amount func(int64) N) []agg.Leader[string, N] {
	sums := map[string]*big.Float{}
	for _, x := range values {
		key := driver(x)
		if sums[key] == nil {
			sums[key] = new(big.Float).SetPrec(200)
		}
		sums[key].Add(sums[key], big.NewFloat(float64(amount(x))))
	}
	var all []agg.Leader[string, N]
	for _, key := range slices.Sorted(maps.Keys(sums)) {
		sum, _ := sums[key].Float64()
		all = append(all, agg.Leader[string, N]{Key: key, Sum: N(sum)})
	}
	slices.SortStableFunc(all, func(a, b agg.Leader[string, N]) int { return cmp.Compare(b.Sum, a.Sum) })
	return all[:min(n, len(all))]
}

func TestLeadersAreThoseOfTheirValues(t *testing.T) {
	small := func(x int64) int64 { return x%7 - 2 } // makes ties, and sums of 0 and less
	rounding := func(x int64) float64 { return float64(x) / 10 * math.Pow(1e9, float64(x/120)) }
	followsModel(t, "integers", agg.TopBy(50, driver, small), func(l agg.Leaders[string, int64], values []int64) bool {
		return slices.Equal(l.Values(), naiveLeaders(50, values, small))
	})
	followsModel(t, "floats", agg.TopBy(200, driver, rounding), func(l agg.Leaders[string, float64], values []int64) bool {
		return slices.Equal(l.Values(), naiveLeaders(200, values, rounding))
	})
}

func TestLeadersHaveTheSameBytesInEveryOrder(t *testing.T) {
	g, values, rnd := agg.TopBy(3, driver, self), manyValues(), testkit.Rand(t)
	want, _ := fold(g, values...).MarshalBinary()
	rnd.Shuffle(len(values), func(i, j int) { values[i], values[j] = values[j], values[i] })
	if got, _ := g.Combine(fold(g, values[:70]...), fold(g, values[70:]...)).MarshalBinary(); !slices.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func TestLeadersOfUnusualValues(t *testing.T) {
	one := func(float64) string { return "a" }
	floats, ints := agg.TopBy(2, one, same[float64]), agg.TopBy(2, driver, self)
	read := through(t, serde.JSON[agg.Leaders[string, int64]](), fold(ints, 1, 3, 121))
	for _, c := range []struct {
		got  any
		want string
	}{
		{fold(floats), `{"top":[]}`},
		{fold(floats, math.NaN(), 1e20, 1, math.Inf(1), -1e20), `{"top":[{"key":"a","sum":1}]}`},
		{fold(agg.TopBy(1, one, func(x float64) float32 { return float32(x) }), 1<<24, 1, 1), `{"top":[{"key":"a","sum":16777218}]}`},
		{fold(agg.TopBy(1, driver, func(x int64) uint64 { return uint64(x) << 62 }), 1, 3), `{"top":[{"key":"103","sum":13835058055282163712}]}`},
		{fold(agg.TopBy(1, func(int64) opt.V[string] { return opt.None[string]() }, self), 1), `{"top":[]}`},
		{ints.Subtract(fold(ints, 1), 2), `{"top":[{"key":"101","sum":1}]}`},
		{stored(t, read), `{"top":[{"key":"101","sum":122},{"key":"103","sum":3}]}`},
	} {
		if got := asJSON(c.got); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestASumOfLeadersThatOverflowsIsAnError(t *testing.T) {
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "agg.TopBy: the sum overflows int8") {
			t.Errorf("Add panics with %s, want an overflow", got)
		}
	}()
	fold(agg.TopBy(1, driver, func(int64) int8 { return 100 }), 1, 1)
}

func BenchmarkTopBy(b *testing.B) {
	g := agg.TopBy(5, self, func(x int64) int64 { return x % 1000 })
	for _, keys := range []int64{100, 10_000, 1_000_000} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			l, rnd := g.Init(), testkit.Rand(b)
			for key := range keys {
				l = g.AddOwned(l, key)
			}
			b.ReportAllocs()
			for b.Loop() {
				l = g.AddOwned(l, rnd.Int64N(keys))
			}
		})
	}
}
