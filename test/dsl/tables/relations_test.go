// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// A relation is a table, and what it is by its definition.
type relation struct {
	table
	said string
	want func(all []input) rows
}

// mixed makes a value of two, of the form of all values.
func mixed(a, b text) string {
	sum := crc32.ChecksumIEEE(fmt.Append(nil, a, b))
	return fmt.Sprintf("%c%d", 'a'+sum%5, sum/5%10000)
}

func both(a, b string) string      { return mixed(opt.Some(a), opt.Some(b)) }
func left(a string, b text) string { return mixed(opt.Some(a), b) }
func even(_, v string) bool        { return v[len(v)-1]%2 == 0 }
func first(_, v string) string     { return v[:1] }

func row(of rows, key string) text {
	v, ok := of[key]
	return text{Value: v, OK: ok}
}

// members keeps the values of a group in order. The removal of one that it lacks shows in the result.
var members = agg.Of(func() string { return "" }, func(a, v string) string {
	return strings.Join(slices.Sorted(strings.FieldsSeq(a+" "+v)), " ")
}).Remove(func(a, v string) string {
	all := strings.Fields(a)
	if i := slices.Index(all, v); i >= 0 {
		return strings.Join(slices.Delete(all, i, i+1), " ")
	}
	return a + " never-added"
})

func source(top *processor.Topology, rnd *rand.Rand, name string) relation {
	last := func(all []input) rows { return compacted(of(all, name)) }
	switch rnd.IntN(4) {
	case 0:
		return relation{ktable.FromWith(top, name, named(name), ktable.Versioned(time.Hour)), "versioned " + name, func(all []input) rows {
			return last(slices.SortedStableFunc(slices.Values(all), func(a, b input) int { return int(a.Timestamp - b.Timestamp) }))
		}}
	case 1:
		folded := kstream.From(top, withNulls(name)).MapValues(func(v text) string { return v.Value }).GroupByKey().
			Fold(name, func(_ text, v string) text { return text{Value: v, OK: v != ""} }, ktable.Emit(window.OnCommit))
		return relation{folded, "folded " + name, last}
	}
	return relation{ktable.From(top, name, named(name)), name, last}
}

func filtered(a relation, options []ktable.OptionFor[string]) relation {
	return relation{a.Filter(even, options...), fmt.Sprintf("filter%d(%s)", len(options), a.said), func(all []input) rows {
		kept := a.want(all)
		maps.DeleteFunc(kept, func(k, v string) bool { return !even(k, v) })
		return kept
	}}
}

func joined(a, b relation, kind string, options []ktable.OptionFor[string]) relation {
	r := relation{said: fmt.Sprintf("%s%d(%s, %s)", kind, len(options), a.said, b.said), want: func(all []input) rows {
		as, bs, out := a.want(all), b.want(all), rows{}
		for key := range strings.SplitSeq("abcde", "") {
			if l, r := row(as, key), row(bs, key); l.OK && r.OK || kind != "inner" && l.OK || kind == "outer" && r.OK {
				out[key] = mixed(l, r)
			}
		}
		return out
	}}
	switch kind {
	case "inner":
		r.table = a.Join(b.table, both, options...)
	case "left":
		r.table = a.LeftJoin(b.table, left, options...)
	default:
		r.table = a.OuterJoin(b.table, mixed, options...)
	}
	return r
}

func joinedForeign(name string, a, b relation, inner bool, options []ktable.OptionFor[string]) relation {
	r := relation{said: fmt.Sprintf("foreign%d(inner %v, %s, %s)", len(options), inner, a.said, b.said), want: func(all []input) rows {
		bs, out := b.want(all), rows{}
		for key, v := range a.want(all) {
			if match := row(bs, first(key, v)); match.OK || !inner {
				out[key] = left(v, match)
			}
		}
		return out
	}}
	if inner {
		r.table = a.JoinForeign(name, b.table, first, both, options...)
	} else {
		r.table = a.LeftJoinForeign(name, b.table, first, left, options...)
	}
	return r
}

func grouped(name string, a relation) relation {
	short := func(v string) string { return both(v, "") }
	groups := a.GroupBy(name, first).Aggregate(name, members, ktable.DeleteIf(func(a string) bool { return a == "" }))
	return relation{groups.MapValues(short), "groups(" + a.said + ")", func(all []input) rows {
		out := rows{}
		for key, v := range a.want(all) {
			out[first(key, v)] = members.Add(out[first(key, v)], v)
		}
		for key, v := range out {
			out[key] = short(v)
		}
		return out
	}}
}

// Tables are made of each other at random, also of the same one twice. Whenever all is processed, each has the rows of its
// definition, in whatever order the messages between tasks have come.
func TestJoinsAndGroupsAreThoseOfTheirDefinitions(t *testing.T) {
	crashsim.Trials(t, 120, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		top := processor.NewTopology("app")
		operands, results := []relation{source(top, rnd, "l"), source(top, rnd, "r")}, []relation{}
		for i := range 4 {
			name, a, b := fmt.Sprint("step", i), operands[rnd.IntN(len(operands))], operands[rnd.IntN(len(operands))]
			store := []ktable.OptionFor[string]{ktable.Store(name)}
			var r relation
			switch rnd.IntN(7) {
			case 0, 1:
				if r = filtered(a, store[:rnd.IntN(2)]); strings.Contains(r.said, "versioned") {
					operands = append(operands, r) // its topic has the earlier versions too
					continue
				}
			case 2, 3:
				r = joined(a, b, []string{"inner", "left", "outer"}[rnd.IntN(3)], store[:rnd.IntN(2)])
			case 4:
				r = joinedForeign(name, a, b, rnd.IntN(2) == 0, store)
			case 5:
				r = grouped(name, filtered(joinedForeign(name+"-join", a, b, rnd.IntN(2) == 0, nil), nil))
			default:
				r = grouped(name, a)
			}
			r.To(named(fmt.Sprint("out", len(results))))
			operands, results = append(operands, r), append(results, r)
		}
		cfg.Partitions = 2
		run, all := crashsim.New(t, rnd, top, cfg), randomInput(rnd, 60, "l", "r")
		for end := 15; end <= len(all); end += 15 {
			send(run, all[end-15:end])
			for i, r := range results {
				same(t, r.said, r.want(all[:end]), compacted(run.Read(withNulls(fmt.Sprint("out", i)))))
			}
		}
	})
}

func TestAJoinByForeignKeyKeepsOneSubscriptionPerRow(t *testing.T) {
	crashsim.Trials(t, 10, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		top := processor.NewTopology("app")
		l := source(top, rnd, "l")
		joinedForeign("join", l, source(top, rnd, "r"), rnd.IntN(2) == 0, nil)
		cfg.Partitions = 3
		run, all := crashsim.New(t, rnd, top, cfg), randomInput(rnd, 80, "l", "r")
		send(run, all)
		same(t, "subscriptions", len(l.want(all)), run.Rows("join-subscriptions"))
	})
}

// Other clients than Java's put keys into other partitions by default.
func TestAnswersFindLeftRowsInAnyPartition(t *testing.T) {
	top := processor.NewTopology("app")
	kstream.From(top, named("in")).To(named("l"), kstream.PartitionBy(func(string, string, int32) int32 { return 1 }))
	ktable.From(top, "l", named("l")).JoinForeign("join", ktable.From(top, "r", named("r")), first, both).To(named("out"))
	run, want := crashsim.New(t, testkit.Rand(t), top, crashsim.Config{Partitions: 4}), rows{}
	for key := range strings.SplitSeq("abcdefgh", "") {
		send(run, []input{{"in", change{Key: key, Value: opt.Some("x1")}}})
		want[key] = both("x1", "row")
	}
	send(run, []input{{"r", change{Key: "x", Value: opt.Some("row")}}})
	same(t, "rows", want, compacted(run.Read(withNulls("out"))))
}
