// SPDX-License-Identifier: Apache-2.0

package windows

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/window"
)

// newSliding returns sliding windows that hold up to some hundred records of [overlapping.bursts].
func newSliding(rnd *rand.Rand) overlapping {
	tick := []int64{1, 1, 3, 700}[rnd.IntN(4)] // with the longest, the input spans many segments
	h := overlapping{sliding: true, size: (30 + rnd.Int64N(120)) * tick, advance: tick}
	h.grace = []int64{0, rnd.Int64N(9 * tick), rnd.Int64N(2 * h.size)}[rnd.IntN(3)]
	if rnd.IntN(2) == 0 {
		h.retention = 2*h.size + h.grace + rnd.Int64N(3*h.size)
	}
	return h
}

// bursts are events whose rate and disorder change now and then. While a key pauses, another one closes its windows.
func (h overlapping) bursts(rnd *rand.Rand, n int) (all []event) {
	var (
		keys            []string
		step, lag, left int64
	)
	for now := rnd.Int64N(2) * rnd.Int64N(5*h.size); len(all) < n; now, left = now+rnd.Int64N(step+1), left-1 {
		if left == 0 {
			keys = [][]string{{"a"}, {"a"}, {"b"}, {"a", "a", "a", "b", "b\x00"}}[rnd.IntN(4)]
			step, left = []int64{1, h.advance, 3 * h.advance, h.size / 4}[rnd.IntN(4)], 1+rnd.Int64N([]int64{4, 60}[rnd.IntN(2)])
			lag = []int64{0, 5 * h.advance, h.grace, h.grace + h.size/2, h.grace + 2*h.size}[rnd.IntN(5)]
			now += rnd.Int64N(2) * rnd.Int64N(2) * rnd.Int64N(h.size*3/2)
		}
		all = append(all, event{keys[rnd.IntN(len(keys))], rnd.Int64N(1000), max(0, now-rnd.Int64N(2)*rnd.Int64N(lag+1))})
	}
	return all
}

func TestSlicesOfSlidingWindowsCannotBeToldFromRowsPerWindow(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 60) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		h := newSliding(rnd)
		h.compareKinds(t, seed, rnd, h.bursts(rnd, 400))
	}
}

// With slices and without, a window has the records that arrived before it closed, whichever other windows they missed.
func TestSlidingWindowsAreThoseOfTheModelWithLateRecords(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 30) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		h := newSliding(rnd)
		events, m := h.bursts(rnd, 200), &model{wait: h.grace + 1, rows: map[row][]int64{}}
		for i := range events {
			events[i].value++ // no nulls
			m.now = max(m.now, events[i].at)
			m.sliding(events[i], h.size)
		}
		for kind, a := range map[string]agg.Any[value, int64]{"rows": inRows, "slices": inSlices} {
			d := testdriver.New(t, h.topology(a))
			for _, e := range events {
				d.Pipe(input, e.record())
			}
			d.Finish()
			if diff := cmp.Diff(sumsOf(m), byRow(d.ReadAll(sums))); diff != "" {
				t.Fatalf("seed %d, %+v in %s (-model +got):\n%s", seed, h, kind, diff)
			}
		}
	}
}

// A value that is a multiple of 5 deletes a result: by a null, or by Fold.
func TestSlidingWindowsAreThoseOfTheModelWithDeletedResults(t *testing.T) {
	type (
		windowed = kstream.TimeWindowed[key, value]
		table    = ktable.KTable[window.Key[key], value]
	)
	add := func(sum, v value) value {
		if v.Value%5 == 0 {
			return value{}
		}
		return opt.Some(sum.Value + v.Value)
	}
	for way, aggregate := range map[string]func(*windowed) *table{
		"null": func(w *windowed) *table { return w.Aggregate("windows", agg.Of(opt.None[int64], add)) },
		"fold": func(w *windowed) *table {
			return w.Fold("windows", func(sum opt.V[value], v value) opt.V[value] {
				return opt.V[value]{Value: add(sum.Value, v), OK: v.Value%5 != 0}
			})
		},
	} {
		for _, emit := range []window.EmitMode{window.OnUpdate, window.OnCommit, window.OnClose} {
			t.Run(fmt.Sprint(way, "/", emit), func(t *testing.T) {
				crashsim.Trials(t, 4, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
					r, top := newRule(rnd, "sliding"), processor.NewTopology("app")
					kstream.FromTable(aggregate(kstream.From(top, input).GroupByKey().Windowed(r.spec).Emit(emit))).
						Map(func(w window.Key[key], sum opt.V[value]) (key, value) {
							return opt.Some(fmt.Sprint(rowOf(w))), sum.Value
						}).To(results)
					cfg.Partitions = 1
					run, m := crashsim.New(t, rnd, top, cfg), &model{wait: r.wait, rows: map[row][]int64{}}
					for _, e := range r.events(rnd) {
						e = event{"a" + e.key, 1 + rnd.Int64N(1000), e.at}
						run.Send(input, e.record())
						m.now = max(m.now, e.at)
						m.sliding(e, r.size)
					}
					run.Idle(ms(2*r.size + r.wait))
					want, got := map[string]value{}, map[string]value{}
					for w, values := range m.rows {
						for _, v := range values {
							want[fmt.Sprint(w)] = add(want[fmt.Sprint(w)], opt.Some(v))
						}
					}
					for _, r := range run.Read(results) {
						got[r.Key.Value] = r.Value
					}
					deleted := func(_ string, sum value) bool { return !sum.OK }
					if diff := cmp.Diff(want, got, cmpopts.IgnoreMapEntries(deleted)); diff != "" {
						t.Fatalf("%+v (-model +got):\n%s", r, diff)
					}
				})
			})
		}
	}
}

func byRow(results []processor.Record[window.Key[key], int64]) map[row]int64 {
	all := map[row]int64{}
	for _, r := range results {
		all[rowOf(r.Key)] += r.Value
	}
	return all
}

// The record at 1010 misses its windows up to 1048. A longer grace period opens them again before the one at 1020 comes.
func TestASlidingWindowHasItsRecordsAfterTheGracePeriodHasGrown(t *testing.T) {
	counted := func(grace int64) *processor.Topology {
		top := processor.NewTopology("app")
		overlapping{sliding: true, size: 100, grace: grace}.table(top, inRows, window.OnUpdate).To(sums)
		return top
	}
	run := crashsim.New(t, testkit.Rand(t), counted(0), crashsim.Config{Calm: true, Partitions: 1})
	run.Send(input, event{"b", 1, 1049}.record())
	run.Send(input, event{"a", 1, 1010}.record())
	run.Settle()
	run.Upgrade(counted(50))
	run.Send(input, event{"a", 2, 1020}.record())
	run.Send(input, event{"a", 4, 1060}.record())
	run.Settle()
	if got := byRow(run.Read(sums))[row{"a", 960, 1060}]; got != 1+2+4 {
		t.Errorf("the window from 960 to 1060 has the sum %d", got)
	}
}

// One application keeps a row per window. The other changes to slices at a random record, and crashes.
func TestSlicesOfSlidingWindowsGoThroughAnUpgradeAndCrashes(t *testing.T) {
	crashsim.Trials(t, 30, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		h := newSliding(rnd)
		rows, sliced := crashsim.New(t, rnd, h.topology(inRows), crashsim.Config{Calm: true}), crashsim.New(t, rnd, h.topology(inRows), cfg)
		same := func(what any, see func(*crashsim.Run) []string) {
			t.Helper()
			if want, got := see(rows), see(sliced); !slices.Equal(want, got) {
				t.Fatalf("%+v, %+v (-rows +slices):\n%s", h, what, cmp.Diff(want, got))
			}
		}
		upgrade := rnd.IntN(2) * rnd.IntN(150)
		for i, e := range h.bursts(rnd, 300) {
			if i == upgrade {
				sliced.Settle()
				sliced.Upgrade(h.topology(inSlices))
			}
			rows.Send(input, e.record())
			if sliced.Send(input, e.record()); rnd.IntN(15) == 0 {
				span := h.randomSpan(rnd, e.at)
				same(span, func(run *crashsim.Run) []string { run.Settle(); return scanWindows(t, run, span) })
			}
		}
		same("results", func(run *crashsim.Run) (all []string) {
			run.Idle(ms(2*h.size + h.grace))
			for _, r := range run.Read(sums) {
				all = append(all, fmt.Sprint(r))
			}
			return all
		})
	})
}

func (h overlapping) randomSpan(rnd *rand.Rand, now int64) statestore.Span {
	span := statestore.Span{From: math.MinInt64, To: math.MaxInt64, Order: []statestore.Order{statestore.Forward, statestore.Backward}[rnd.IntN(2)]}
	if only := []string{"", "a", "b"}[rnd.IntN(3)]; only != "" {
		span.First, span.Last = []byte(only), []byte(only)
	}
	switch rnd.IntN(3) {
	case 0:
		span.From, span.To = now-h.size, now-h.size
	case 1:
		span.From = now - rnd.Int64N(3*h.size)
		span.To = span.From + rnd.Int64N(2*h.size)
	}
	return span
}

// scanWindows returns what a query of the committed store finds.
func scanWindows(t *testing.T, run *crashsim.Run, span statestore.Span) (all []string) {
	t.Helper()
	rows, err := run.Store("windows").(statestore.Readable).Raw().Scan(span)
	if err != nil {
		t.Fatal(err)
	}
	for rows.Next() {
		all = append(all, fmt.Sprintf("%x %x %d", rows.Place(), rows.Value(), rows.Timestamp()))
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return all
}

func TestTheWorkForARecordDoesNotGrowWithItsSlidingWindows(t *testing.T) {
	const records = 3000
	for _, perWindow := range []int64{100, 1000} {
		calls, h := 0, overlapping{sliding: true, size: 10*perWindow - 5, grace: 50}
		counting := agg.Of(func() int64 { return 0 }, func(n int64, _ value) int64 { calls++; return n + 1 }).
			Merge(func(a, b int64) int64 { calls++; return a + b }).InAnyOrder()
		d, rnd := testdriver.New(t, h.topology(counting)), testkit.Rand(t)
		for n := range int64(records) {
			d.Pipe(input, event{"a", 1, 10*(2*perWindow+n) - rnd.Int64N(70)}.record()) // out of order, and some are late
		}
		if d.Finish(); calls > 15*records || len(d.ReadAll(sums)) < records {
			t.Errorf("%d records per window: %d calls of the aggregator for %d records", perWindow, calls, records)
		}
	}
}

func TestASumThatOverflowsFailsOnlyItsSlidingWindows(t *testing.T) {
	h := overlapping{sliding: true, size: 1000}
	d := testdriver.New(t, h.topology(inSlices), processor.Config{OnProcessError: processor.Skip()})
	for n := range int64(300) {
		e := event{"a", 1, 5000 + 10*n}
		if n == 230 || n == 250 {
			e.value = math.MaxInt64/2 + 1
		}
		d.Pipe(input, e.record())
	}
	d.Finish()
	after := 0
	for _, r := range d.ReadAll(sums) {
		if r.Value < 0 || r.Key.Start <= 7300 && r.Key.End >= 7500 {
			t.Errorf("%v = %d", r.Key, r.Value)
		}
		if r.Key.Start > 7300 {
			after++
		}
	}
	if after == 0 {
		t.Error("no window after the overflow has a result")
	}
}
