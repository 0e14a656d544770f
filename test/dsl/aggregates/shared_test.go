// SPDX-License-Identifier: Apache-2.0

package aggregates_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// A basket is both value and aggregate, so that all operators share one instantiation.
type basket struct {
	Items  []int64
	Counts map[int64]int64
}

type join = func(a, b *basket) *basket

var baskets = topic.Of[string, *basket]("baskets")

func basketOf(n int64) *basket { return &basket{[]int64{n}, map[int64]int64{n % 3: 1}} }

func empty() *basket { return &basket{Counts: map[int64]int64{}} }

func intoFirst(a, b *basket) *basket {
	if a.Items = append(a.Items, b.Items...); len(a.Items) > 10_000 { // shared baskets double with each record
		panic("a basket has more items than there were records")
	}
	for item, n := range b.Counts {
		a.Counts[item] += n
	}
	return a
}

func intoSecond(a, b *basket) *basket {
	items := slices.Concat(a.Items, b.Items)
	intoFirst(b, a).Items = items
	return b
}

func intoNew(a, b *basket) *basket { return intoFirst(intoFirst(empty(), a), b) }

// keep notes the results of a table. They are printed only at the end, so that later changes show.
func keep[K any](results *[]any, table *ktable.KTable[K, *basket]) {
	kstream.FromTable(table).Foreach(func(r processor.Record[K, opt.V[*basket]]) {
		*results = append(*results, r.Key, r.Value.Value)
	})
}

// printed is keep for results that no operator holds, so that the aggregation changes them in place.
func printed[K any](results *[]any, table *ktable.KTable[K, *basket]) {
	table.MapValues(func(b *basket) int {
		*results = append(*results, fmt.Sprint(b))
		return 0
	})
}

func TestFunctionsThatChangeTheirArgumentsGiveTheResultsOfThoseThatDoNot(t *testing.T) {
	type grouped = *kstream.Grouped[string, *basket]
	hopping, sliding := window.Hopping(30*time.Second, 10*time.Second).Grace(time.Hour), window.Sliding(10*time.Second).Grace(time.Hour)
	sessions, counts := window.Session(3*time.Second).Grace(time.Hour), window.Count(40).Every(2)
	fold := func(f join) func(opt.V[*basket], *basket) opt.V[*basket] {
		return func(a opt.V[*basket], b *basket) opt.V[*basket] {
			if !a.OK {
				return opt.Some(b)
			}
			return opt.Some(f(a.Value, b))
		}
	}
	for name, build := range map[string]func(out *[]any, g grouped, f join){
		"two by key": func(out *[]any, g grouped, f join) { keep(out, g.Reduce("a", f)); keep(out, g.Fold("b", fold(f))) },
		"at commits": func(out *[]any, g grouped, f join) { keep(out, g.Reduce("a", f, ktable.Emit(window.OnCommit))) },
		"versions":   func(out *[]any, g grouped, f join) { keep(out, g.Reduce("a", f, ktable.Versioned(time.Hour))) },
		"one start": func(out *[]any, g grouped, f join) {
			start := empty()
			keep(out, g.Aggregate("a", agg.Of(func() *basket { return start }, f)))
		},
		"hopping": func(out *[]any, g grouped, f join) { keep(out, g.Windowed(hopping).Reduce("a", f)) },
		"hopping, commit": func(out *[]any, g grouped, f join) {
			keep(out, g.Windowed(hopping).Emit(window.OnCommit).Fold("a", fold(f)))
		},
		"sliding":  func(out *[]any, g grouped, f join) { keep(out, g.Windowed(sliding).Aggregate("a", agg.Of(empty, f))) },
		"sessions": func(out *[]any, g grouped, f join) { keep(out, g.Sessions(sessions).Reduce("a", f)) },
		"merged sessions": func(out *[]any, g grouped, f join) {
			keep(out, g.Sessions(sessions).Aggregate("a", agg.Of(empty, f).Merge(f)))
		},
		"sliding in place": func(out *[]any, g grouped, f join) { printed(out, g.Windowed(sliding).Reduce("a", f)) },
		"sliding near 1970": func(out *[]any, g grouped, f join) {
			printed(out, g.Windowed(window.Sliding(150*time.Second).Grace(time.Hour)).Reduce("a", f))
		},
		"sliding, commit": func(out *[]any, g grouped, f join) {
			keep(out, g.Windowed(sliding).Emit(window.OnCommit).Reduce("a", f))
		},
		"sessions in place": func(out *[]any, g grouped, f join) { printed(out, g.Sessions(sessions).Reduce("a", f)) },
		"sessions, commit": func(out *[]any, g grouped, f join) {
			keep(out, g.Sessions(sessions).Emit(window.OnCommit).Aggregate("a", agg.Of(empty, f).Merge(f)))
		},
		"panes":   func(out *[]any, g grouped, f join) { keep(out, g.CountWindows(counts).Reduce("a", f)) },
		"counts":  func(out *[]any, g grouped, f join) { keep(out, g.CountWindows(counts).Fold("a", fold(f))) },
		"cogroup": func(out *[]any, g grouped, f join) { keep(out, g.Cogroup(f).And(g, f).Aggregate("a", empty)) },
		"groups of a table": func(out *[]any, g grouped, f join) {
			keep(out, g.Reduce("a", f).GroupBy("all", func(string, *basket) string { return "all" }).Reduce("b", f, func(a, b *basket) *basket {
				return &basket{Items: slices.DeleteFunc(slices.Clone(a.Items), func(n int64) bool { return slices.Contains(b.Items, n) }), Counts: map[int64]int64{}}
			}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			run := func(f join) string {
				var results []any
				top := processor.NewTopology("shared")
				build(&results, kstream.From(top, baskets).GroupByKey(), f)
				d, rnd := testdriver.New(t, top), rand.New(rand.NewPCG(1, 2))
				for n := range int64(100) {
					d.Pipe(baskets, processor.Record[string, *basket]{Key: fmt.Sprint(n % 2), Value: basketOf(n), Timestamp: 100_000 + rnd.Int64N(100_000)})
					if n%7 == 0 {
						d.Commit()
					}
				}
				return fmt.Sprintln(results...)
			}
			want := run(intoNew)
			if first, second := run(intoFirst) == want, run(intoSecond) == want; !first || !second || !strings.Contains(want, "map[") {
				t.Errorf("right if the first argument is changed: %v, the second: %v; want %.200s", first, second, want)
			}
		})
	}
}

// A list whose length is all that is sent on is not copied for each record.
func TestAPlainAppendGrowsInPlace(t *testing.T) {
	top, lengths := processor.NewTopology("append"), topic.Of[string, int]("lengths")
	var last *basket
	copies := 0
	kstream.From(top, baskets).GroupByKey().Reduce("a", func(a, b *basket) *basket {
		if a != last {
			copies, last = copies+1, a
		}
		return intoFirst(a, b)
	}).MapValues(func(b *basket) int { return len(b.Items) }).To(lengths)
	d := testdriver.New(t, top)
	for n := range int64(100) {
		d.Pipe(baskets, processor.Record[string, *basket]{Key: "k", Value: basketOf(n)})
	}
	if all := d.ReadAll(lengths); all[len(all)-1].Value != 100 || copies > 2 {
		t.Errorf("the length is %d after %d copies", all[len(all)-1].Value, copies)
	}
}

func TestSessionsAndSlidingWindowsGrowInPlace(t *testing.T) {
	const records = 50
	type grouped = *kstream.Grouped[string, *basket]
	for name, tt := range map[string]struct {
		build func(g grouped, f join)
		most  int // distinct aggregates
	}{
		"reduced session": {func(g grouped, f join) { g.Sessions(window.Session(time.Hour)).Reduce("a", f) }, 1},
		"merged session": {func(g grouped, f join) {
			g.Sessions(window.Session(time.Hour)).Emit(window.OnClose).Aggregate("a", agg.Of(empty, f).Merge(f))
		}, 1},
		"sliding": {func(g grouped, f join) { g.Windowed(window.Sliding(time.Hour)).Reduce("a", f) }, 2 * records},
	} {
		top, seen := processor.NewTopology("append"), map[*basket]bool{}
		tt.build(kstream.From(top, baskets).GroupByKey(), func(a, b *basket) *basket {
			seen[a] = true
			return intoFirst(a, b)
		})
		d := testdriver.New(t, top)
		for n := range int64(records) {
			d.Pipe(baskets, processor.Record[string, *basket]{Key: "k", Value: basketOf(n), Timestamp: 1e8 + n})
		}
		if len(seen) > tt.most {
			t.Errorf("%s: %d records made %d aggregates, want at most %d", name, records, len(seen), tt.most)
		}
	}
}
