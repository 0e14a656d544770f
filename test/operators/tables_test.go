// SPDX-License-Identifier: Apache-2.0

package operators

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type numbers = *ktable.KTable[string, int64]

// lastValues computes a row of each key from its last click and its last visit.
func lastValues(f func(click int64, visit opt.V[int64]) (int64, bool)) func(clicks, visits []record) []result {
	return func(clicks, visits []record) (list []result) {
		for key, click := range lasts(clicks) {
			visit, visited := lasts(visits)[key]
			if v, ok := f(click, opt.V[int64]{Value: visit, OK: visited}); ok {
				list = append(list, result{key, text(v)})
			}
		}
		return list
	}
}

// byParity computes the sum of f over the last clicks, for the even ones and the odd ones.
func byParity(f func(int64) int64) func(clicks, visits []record) []result {
	return func(clicks, _ []record) []result {
		sums := map[string]int64{}
		for key, v := range lasts(clicks) {
			sums[parity(key, v)] += f(v)
		}
		return []result{{"even", text(sums["even"])}, {"odd", text(sums["odd"])}}
	}
}

func minus(a, b int64) int64 { return a - b }

func userOf(_ string, v int64) string { return fmt.Sprint("user-", v%9) }

func tableOperations() []operation {
	clicks := func(in inputs, name string) numbers { return in.clicks.ToTable(name + "-clicks") }
	visits := func(in inputs, name string) numbers { return in.visits.ToTable(name + "-visits") }
	difference := lastValues(func(c int64, v opt.V[int64]) (int64, bool) { return c - v.Value, true })
	return []operation{
		{"tables-inner", latest, func(in inputs) texts {
			return rowsOf(clicks(in, "inner").Join(visits(in, "inner"), minus))
		}, lastValues(func(c int64, v opt.V[int64]) (int64, bool) { return c - v.Value, v.OK })},
		{"tables-left", latest, func(in inputs) texts {
			return rowsOf(clicks(in, "left").LeftJoin(visits(in, "left"), func(c int64, v opt.V[int64]) int64 { return c - v.Value }))
		}, difference},
		{"tables-outer", latest, func(in inputs) texts {
			return rowsOf(visits(in, "outer").OuterJoin(clicks(in, "outer"), func(v, c opt.V[int64]) int64 { return c.Value - v.Value }))
		}, difference},
		{"foreign", latest, func(in inputs) texts {
			return rowsOf(clicks(in, "foreign").JoinForeign("foreign", in.names, userOf, func(v int64, _ string) int64 { return v }))
		}, lastValues(func(c int64, _ opt.V[int64]) (int64, bool) { return c, c%9 < 6 })},
		{"foreign-left", latest, func(in inputs) texts {
			return rowsOf(clicks(in, "foreign-left").LeftJoinForeign("foreign-left", in.names, userOf, func(_ int64, name opt.V[string]) int64 { return int64(len(name.Value)) }))
		}, lastValues(func(c int64, _ opt.V[int64]) (int64, bool) {
			if c%9 >= 6 {
				return 0, true
			}
			return int64(len("name of user-0")), true
		})},
		{"table-groups", latest, func(in inputs) texts {
			groups := clicks(in, "groups").GroupBy("table-groups", parity)
			return rowsOf(groups.Count("group-sizes").Join(groups.Reduce("group-sums", plus, minus), plus).Join(groups.Aggregate("group-totals", total()), plus))
		}, byParity(func(v int64) int64 { return 1 + 2*v })},
		{"expire", latest, func(in inputs) texts {
			return rowsOf(ktable.FromWith(in.t, "expire", topic.Of[string, int64]("visits"), ktable.Expire(time.Hour)))
		}, lastValues(func(c int64, _ opt.V[int64]) (int64, bool) { return c, c >= 400 })}, // the last phase
		{"as-of", inOrder, func(in inputs) texts {
			versions := in.clicks.ToTable("versions", ktable.Versioned(24*time.Hour))
			return in.clicks.JoinTable(versions, both, kstream.Named("as-of"), kstream.Grace(time.Minute))
		}, each(func(r record) []result {
			if strings.HasPrefix(r.key, "end-") {
				return nil // it waits still
			}
			return []result{{r.key, both(r.value, r.value)}}
		})},
	}
}

// cogroupOperations split the clicks, and bring them together again.
func cogroupOperations() []operation {
	halves := func(in inputs) *kstream.Cogrouped[string, int64] {
		evens, odds := in.clicks.Branch(even)
		return evens.GroupByKey().Cogroup(plus).And(odds.GroupByKey(), plus)
	}
	zero := func() int64 { return 0 }
	return []operation{
		{"cogroup", inOrder, func(in inputs) texts { return rowsOf(halves(in).Aggregate("cogroup", zero)) }, running(func(_ string, v []int64) string { return text(sum(v)) })},
		{"cogroup-minutes", latest, func(in inputs) texts { return timed(halves(in).Windowed(minute).Aggregate("cogroup-minutes", zero)) }, rows(ofMinute)},
		{"cogroup-sessions", latest, func(in inputs) texts {
			return visited(halves(in).Sessions(sittings).Aggregate("cogroup-sessions", zero, plus))
		}, rows(ofSittings)},
		{"cogroup-threes", inOrder, func(in inputs) texts {
			return counted(halves(in).CountWindows(window.Count(3)).Aggregate("cogroup-threes", zero))
		}, threes},
	}
}
