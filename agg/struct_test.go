// SPDX-License-Identifier: Apache-2.0

package agg_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/opt"
)

type plain struct{ Count, Sum int64 }

func plainFields(p *plain, f *agg.Fields[int64]) {
	f.Set(&p.Sum, agg.Sum(self))
	f.Set(&p.Count, agg.Count[int64]())
}

type mixed struct {
	Plain    plain
	Leaders  agg.Leaders[string, int64]
	ByParity map[int64]int64
}

// byParity modifies its map without declaring that.
var byParity = agg.Of(
	func() map[int64]int64 { return map[int64]int64{0: 0, 1: 0} },
	func(m map[int64]int64, x int64) map[int64]int64 { m[x&1]++; return m },
).Merge(
	func(a, b map[int64]int64) map[int64]int64 { a[0] += b[0]; a[1] += b[1]; return a },
).Remove(
	func(m map[int64]int64, x int64) map[int64]int64 { m[x&1]--; return m },
)

func TestEachFieldOfAStructIsTheAggregateOfItsValues(t *testing.T) {
	g := agg.Struct(func(m *mixed, f *agg.Fields[int64]) {
		f.Set(&m.Plain, agg.Struct(plainFields))
		f.Set(&m.Leaders, agg.TopBy(3, driver, self))
		f.Set(&m.ByParity, byParity)
	})
	followsModel(t, "mixed", g, func(m mixed, values []int64) bool {
		return m.Plain == plain{int64(len(values)), fold(agg.Sum(self), values...)} &&
			slices.Equal(m.Leaders.Values(), naiveLeaders(3, values, self)) && maps.Equal(m.ByParity, fold(byParity, values...))
	})
}

func TestAStructWithACollectionIsSharedWithoutACopy(t *testing.T) {
	type collected struct {
		All  []int64
		Last opt.V[int64]
	}
	g := agg.Struct(func(c *collected, f *agg.Fields[int64]) {
		f.Set(&c.All, agg.Collect[int64]())
		f.Set(&c.Last, agg.Last[int64]())
	})
	base := g.AddOwned(fold(g, 1, 2), 3) // has spare capacity
	if a, b := g.Add(base, 4), g.Add(base, 5); !slices.Equal(a.All, []int64{1, 2, 3, 4}) || b.All[3] != 5 || base.Last.Value != 3 {
		t.Errorf("got %v and %v from %v", a, b, base)
	}
}

func TestAStructAddsWithoutAllocating(t *testing.T) {
	g, p := agg.Struct(plainFields), plain{}
	if n := testing.AllocsPerRun(100, func() { p = g.Add(p, 1000) }); n > 0 && !testkit.Race() {
		t.Errorf("Add allocates %v times", n)
	}
}

func TestWrongStructsSayWhy(t *testing.T) {
	type secretive struct {
		N      int64
		hidden []int64
	}
	type odd struct {
		Top     agg.Leaders[string, int64]
		Inner   plain
		Secret  secretive
		Skipped int64 `msgpack:"-"`
		private int64
	}
	count, elsewhere := agg.Count[int64](), int64(0)
	keeping := agg.Of(func() secretive { return secretive{} }, func(s secretive, x int64) secretive { return secretive{1, append(s.hidden, x)} })
	for want, define := range map[string]func(*odd, *agg.Fields[int64]){
		"the function is nil":                  nil,
		"no field of agg_test.odd":             func(*odd, *agg.Fields[int64]) {},
		"odd.private would not be stored":      func(o *odd, f *agg.Fields[int64]) { f.Set(&o.private, count) },
		"odd.Skipped would not be stored":      func(o *odd, f *agg.Fields[int64]) { f.Set(&o.Skipped, count) },
		"does not point to a field":            func(_ *odd, f *agg.Fields[int64]) { f.Set(&elsewhere, count) },
		"*int64 that was passed to Set":        func(o *odd, f *agg.Fields[int64]) { f.Set(&o.Inner.Count, count) },
		"odd.Top: agg.TopBy: n is 0":           func(o *odd, f *agg.Fields[int64]) { f.Set(&o.Top, agg.TopBy(0, driver, self)) },
		"odd.Inner: the aggregator is nil":     func(o *odd, f *agg.Fields[int64]) { f.Set(&o.Inner, nil) },
		"declare its copy with agg.InPlace":    func(o *odd, f *agg.Fields[int64]) { f.Set(&o.Secret, keeping) },
		"keep the default serde for the store": func(o *odd, f *agg.Fields[int64]) { f.Set(&o.Top, agg.TopBy(1, driver, self)) },
		"odd.Inner has two aggregators": func(o *odd, f *agg.Fields[int64]) {
			f.Set(&o.Inner, agg.Struct(plainFields))
			f.Set(&o.Inner, agg.Struct(plainFields))
		},
	} {
		if err := check(agg.Struct(define), "json(odd)"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	if err := check(agg.Struct(func(*int64, *agg.Fields[int64]) {}), ""); err == nil || !strings.Contains(err.Error(), "int64 is not a struct") {
		t.Errorf("got %v for a number", err)
	}
}
