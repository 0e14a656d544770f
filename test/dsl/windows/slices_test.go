// SPDX-License-Identifier: Apache-2.0

package windows

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/processor/topodiff"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

var (
	sums = topic.Of[window.Key[key], int64]("sums")

	// The same sum twice. The second cannot merge, so it keeps a row per window.
	inSlices agg.Any[value, int64] = agg.Sum(func(v value) int64 { return v.Value })
	inRows   agg.Any[value, int64] = agg.Of(func() int64 { return 0 }, func(n int64, v value) int64 { return n + v.Value })
)

// overlapping are windows with enough overlap for slices. The times are in ms. For sliding windows, advance is only the
// usual time between records.
type overlapping struct {
	size, advance, grace, retention int64
	sliding                         bool
}

func newOverlapping(rnd *rand.Rand) overlapping {
	advance := []int64{1, 3, 1000, 7000}[rnd.IntN(4)] // with the longer ones, the input spans many segments
	h := overlapping{size: (16+rnd.Int64N(30))*advance + rnd.Int64N(2)*rnd.Int64N(advance), advance: advance, grace: rnd.Int64N(2) * rnd.Int64N(9*advance)}
	if rnd.IntN(2) == 0 {
		h.retention = h.size + h.grace + rnd.Int64N(3*h.size)
	}
	return h
}

func (h overlapping) table(t *processor.Topology, a agg.Any[value, int64], emit window.EmitMode) *ktable.KTable[window.Key[key], int64] {
	spec := window.Hopping(ms(h.size), ms(h.advance))
	if h.sliding {
		spec = window.Sliding(ms(h.size))
	}
	return kstream.From(t, input).GroupByKey().Windowed(spec.Grace(ms(h.grace))).Emit(emit).
		Aggregate("windows", a, ktable.Retention(ms(h.retention)))
}

func (h overlapping) topology(a agg.Any[value, int64]) *processor.Topology {
	t := processor.NewTopology("app")
	h.table(t, a, window.OnClose).To(sums)
	return t
}

// events are out of order, also by more than a window, and have pauses and null values.
func (h overlapping) events(rnd *rand.Rand, n int) (all []event) {
	for now := rnd.Int64N(2) * rnd.Int64N(5*h.size); len(all) < n; now += rnd.Int64N(2 * h.advance) {
		e := event{[]string{"a", "a", "a", "a", "b", "b", "b\x00", "c"}[rnd.IntN(8)], rnd.Int64N(1000), now}
		switch dice := rnd.IntN(60); {
		case dice == 0:
			now += rnd.Int64N(3 * h.size)
		case dice < 10:
			e.at = max(0, now-rnd.Int64N(h.size*3/2))
		case dice < 20:
			e.at = max(0, now-rnd.Int64N(5*h.advance))
		}
		all = append(all, e)
	}
	return all
}

func hasSlices(t *testing.T, top *processor.Topology) bool {
	t.Helper()
	d, err := top.Describe()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(fmt.Sprintf("%#v", d), ",slices1=")
}

func TestSlicesCannotBeToldFromRowsPerWindow(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 30) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		h := newOverlapping(rnd)
		h.compareKinds(t, seed, rnd, h.events(rnd, 200))
	}
}

// compareKinds checks that with slices the results have the same order, timestamps and headers, the same records are
// dropped, and the store shows the same.
func (h overlapping) compareKinds(t *testing.T, seed uint64, rnd *rand.Rand, events []event) {
	t.Helper()
	if !hasSlices(t, h.topology(inSlices)) || hasSlices(t, h.topology(inRows)) {
		t.Fatal("the test compares two stores of one kind")
	}
	rows, sliced := testdriver.New(t, h.topology(inRows)), testdriver.New(t, h.topology(inSlices))
	same := func(when any, see func(*testdriver.Driver) any) {
		t.Helper()
		if want, got := fmt.Sprint(see(rows)), fmt.Sprint(see(sliced)); want != got {
			t.Fatalf("seed %d, %+v, after %v:\nrows   %s\nslices %s", seed, h, when, want, got)
		}
	}
	for i, e := range events {
		r, dice, idle := e.record(), rnd.IntN(30), rnd.Int64N(h.size)
		r.Headers = []processor.Header{{Key: "n", Value: fmt.Append(nil, i)}}
		same(e, func(d *testdriver.Driver) any {
			if d.Pipe(input, r); dice == 0 {
				now, _ := d.StreamTime(input.Name())
				d.AdvanceStreamTime(now + idle)
			}
			return []any{d.ReadAll(sums), d.Dropped()}
		})
		if dice < 4 {
			same(e, func(d *testdriver.Driver) any {
				return d.AllWindows(state.Window[key, int64]("windows", state.WindowOptions{}))
			})
		}
	}
	same("the end", func(d *testdriver.Driver) any { d.Finish(); return d.ReadAll(sums) })
}

// The application starts with a row per window, and changes to slices at a random record, with a crash.
func TestSlicesGiveTheWindowsOfTheModelThroughAnUpgradeAndCrashes(t *testing.T) {
	crashsim.Trials(t, 40, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		h := newOverlapping(rnd)
		run, m := crashsim.New(t, rnd, h.topology(inRows), cfg), &model{wait: h.grace, rows: map[row][]int64{}}
		upgrade := rnd.IntN(2) * rnd.IntN(100)
		for i, e := range h.events(rnd, 150) {
			if i == upgrade {
				run.Upgrade(h.topology(inSlices))
			}
			run.Send(input, e.record())
			m.now = max(m.now, e.at)
			if m.hopping(e, h.size, h.advance); rnd.IntN(8) == 0 {
				run.Settle()
				h.checkQuery(t, rnd, run, m)
			}
		}
		run.Idle(ms(2*h.size + h.grace))
		got, want := map[row]int64{}, sumsOf(m)
		for _, r := range run.Read(sums) {
			if _, twice := got[rowOf(r.Key)]; twice {
				t.Fatalf("%+v: %v was emitted twice", h, r.Key)
			}
			got[rowOf(r.Key)] = r.Value
		}
		if !maps.Equal(want, got) {
			t.Fatalf("%+v (-model +got):\n%s", h, cmp.Diff(want, got))
		}
	})
}

func sumsOf(m *model) map[row]int64 {
	all := map[row]int64{}
	for r, values := range m.rows {
		for _, v := range values {
			all[r] += v
		}
	}
	return all
}

// checkQuery compares a random query of the committed store with the model.
func (h overlapping) checkQuery(t *testing.T, rnd *rand.Rand, run *crashsim.Run, m *model) {
	t.Helper()
	span, only := statestore.Span{From: math.MinInt64, To: math.MaxInt64}, []string{"", "a", "b"}[rnd.IntN(3)]
	if only != "" {
		span.First, span.Last = []byte(only), []byte(only)
	}
	if rnd.IntN(3) > 0 {
		span.From = (m.now - rnd.Int64N(3*h.size)) / h.advance * h.advance
		span.To = span.From + rnd.Int64N(2)*rnd.Int64N(2*h.size)
	}
	var want, got []string
	expired := m.now/h.advance*h.advance - max(h.retention, h.size+h.grace)
	for r, sum := range sumsOf(m) {
		if (only == "" || r.key == only) && r.start > expired && span.From <= r.start && r.start <= span.To {
			want = append(want, fmt.Sprintf("%x %12d %d", r.key, r.start, sum))
		}
	}
	if slices.Sort(want); rnd.IntN(2) == 0 {
		span.Order = statestore.Backward
		slices.Reverse(want)
	}
	core := run.Store("windows")
	rows, err := core.(statestore.Readable).Raw().Scan(span)
	for err == nil && rows.Next() {
		k, start, sum, err := statestore.Typed[*statestore.WindowStore[key, int64]](core).DecodeRow(rows.Place(), rows.Value())
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, fmt.Sprintf("%x %12d %d", k.Value, start, sum))
	}
	if err != nil || rows.Err() != nil || !slices.Equal(want, got) {
		t.Fatalf("%+v, %+v: %v (-model +got):\n%s", h, span, err, cmp.Diff(want, got))
	}
}

func TestARecordWritesOneRowWhateverTheOverlap(t *testing.T) {
	h := overlapping{size: 3_600_000, advance: 1000}
	run := crashsim.New(t, testkit.Rand(t), h.topology(inSlices), crashsim.Config{})
	run.Send(input, event{"a", 1, 10 * h.size}.record())
	if run.Settle(); run.Rows("windows") != 2 {
		t.Errorf("the changelog has %d rows, want the slice and the clock", run.Rows("windows"))
	}
}

func TestRowsOfAnotherAdvanceAreEmittedAsTheyAre(t *testing.T) {
	var all [2][]processor.Record[window.Key[key], int64]
	for i, a := range []agg.Any[value, int64]{inRows, inSlices} {
		run := crashsim.New(t, testkit.Rand(t), overlapping{size: 100, advance: 7}.topology(inRows), crashsim.Config{})
		run.Send(input, event{"a", 1, 500}.record())
		run.Settle()
		run.Upgrade(overlapping{size: 100, advance: 5}.topology(a))
		run.Send(input, event{"a", 10, 530}.record())
		run.Idle(time.Second)
		all[i] = run.Read(sums)
	}
	if diff := cmp.Diff(fmt.Sprint(all[0]), fmt.Sprint(all[1])); diff != "" || len(all[0]) < 30 {
		t.Errorf("%d results (-rows +slices):\n%s", len(all[0]), diff)
	}
}

func TestASumThatOverflowsFailsOnlyItsWindows(t *testing.T) {
	d := testdriver.New(t, overlapping{size: 20, advance: 1}.topology(inSlices), processor.Config{OnProcessError: processor.Skip()})
	d.Pipe(input, event{"a", math.MaxInt64, 100}.record())
	d.Pipe(input, event{"a", 1, 115}.record())
	d.Finish()
	var starts []int64
	for _, r := range d.ReadAll(sums) {
		if starts = append(starts, r.Key.Start); r.Value != 1 && r.Value != math.MaxInt64 {
			t.Errorf("%v = %d", r.Key, r.Value)
		}
	}
	if len(starts) != 30 || starts[14] != 95 || starts[15] != 101 {
		t.Errorf("windows = %v, want 81 to 95 and 101 to 115", starts)
	}
}

func TestSlicesAreUsedOnlyWhereNobodySeesThem(t *testing.T) {
	h, number := overlapping{size: 100, advance: 1}, func(v value) int64 { return v.Value }
	windowed := func(t *processor.Topology) *kstream.TimeWindowed[key, value] {
		return kstream.From(t, input).GroupByKey().Windowed(window.Hopping(ms(100), ms(1))).Emit(window.OnClose)
	}
	for name, build := range map[string]func(t *processor.Topology){
		"yes: count":  func(t *processor.Topology) { windowed(t).Count("windows") },
		"yes: max":    func(t *processor.Topology) { windowed(t).Aggregate("windows", agg.Max(number)) },
		"each update": func(t *processor.Topology) { h.table(t, inSlices, window.OnUpdate) },
		"each commit": func(t *processor.Topology) { h.table(t, inSlices, window.OnCommit) },
		"few windows": func(t *processor.Topology) { overlapping{size: 15, advance: 1}.table(t, inSlices, window.OnClose) },
		"average":     func(t *processor.Topology) { windowed(t).Aggregate("windows", agg.Average(number)) },
		"narrow sum": func(t *processor.Topology) {
			windowed(t).Aggregate("windows", agg.Sum(func(v value) int32 { return int32(v.Value) }))
		},
		"deletions": func(t *processor.Topology) {
			windowed(t).Count("windows", ktable.DeleteIf(func(n int64) bool { return n == 2 }))
		},
		"join": func(t *processor.Topology) {
			large := h.table(t, inSlices, window.OnClose).Filter(func(_ window.Key[key], n int64) bool { return n > 1 })
			kstream.From(t, sums).LeftJoinTable(large, func(n int64, _ opt.V[int64]) int64 { return n })
		},
	} {
		top := processor.NewTopology("app")
		if build(top); hasSlices(t, top) != strings.HasPrefix(name, "yes") {
			t.Errorf("%s: slices = %v", name, hasSlices(t, top))
		}
	}
}

func TestSlicesCanBeAddedToAStoreButNotRemoved(t *testing.T) {
	h := overlapping{size: 100, advance: 5}
	fate := func(old, now *processor.Topology) error {
		was, _ := old.Describe()
		is, _ := now.Describe()
		return topodiff.Compare(was, is).Err()
	}
	if err := fate(h.topology(inRows), h.topology(inSlices)); err != nil {
		t.Errorf("from rows to slices: %v", err)
	}
	if err := fate(h.topology(inSlices), h.topology(inRows)); err == nil || !strings.Contains(err.Error(), "slices") {
		t.Errorf("from slices to rows: %v", err)
	}
	if err := fate(h.topology(inSlices), overlapping{size: 100, advance: 2}.topology(inSlices)); err == nil {
		t.Error("the advance of slices may change")
	}
	h.sliding = true
	if err := fate(h.topology(inRows), h.topology(inSlices)); err != nil {
		t.Errorf("from rows to slices of sliding windows: %v", err)
	}
	if err := fate(h.topology(inSlices), h.topology(inRows)); err == nil {
		t.Error("sliding windows may go from slices to rows")
	}
}
