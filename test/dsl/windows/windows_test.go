// SPDX-License-Identifier: Apache-2.0

package windows

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type (
	key    = opt.V[string]
	value  = opt.V[int64]
	record = processor.Record[key, value]
	result = agg.Ranking[value]
)

var (
	input   = topic.Of[key, value]("input")
	tooLate = topic.Of[key, value]("late")
	results = topic.Of[key, value]("results") // the key is a row as text
	totals  = topic.Of[key, int64]("totals")

	// everything keeps all values, and changes its aggregate in place.
	everything = agg.TopRows(1000, func(v value) int64 { return v.Value })
)

// digest is the sum of the values, and 1 for the window itself.
func digest(r result) int64 {
	sum := int64(1)
	for _, v := range r.Values() {
		sum += v.Value
	}
	return sum
}

func (e event) record() record {
	return record{Key: key{Value: e.key, OK: e.key != ""}, Value: value{Value: e.value, OK: e.value != 0}, Timestamp: e.at}
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func zone(name string) *time.Location {
	z, err := time.LoadLocation(name)
	if err != nil {
		panic(err)
	}
	return z
}

// A rule is a kind of windows with random settings.
type rule struct {
	kind              string
	spec              window.TimeSpec
	size, grace, wait int64
	begin, tick       int64 // the input has times begin + n*tick, or 1 ms before
	take              func(*model, event) bool
}

func newRule(rnd *rand.Rand, kind string) rule {
	r := rule{kind: kind, size: 2 + rnd.Int64N(12), grace: rnd.Int64N(2) * rnd.Int64N(20), tick: 1}
	switch kind {
	case "tumbling", "hopping":
		advance := r.size
		if kind == "hopping" {
			advance = 1 + rnd.Int64N(r.size)
		}
		r.spec, r.take = window.Hopping(ms(r.size), ms(advance)), func(m *model, e event) bool { return m.hopping(e, r.size, advance) }
	case "sliding":
		r.spec, r.wait, r.take = window.Sliding(ms(r.size)), 1, func(m *model, e event) bool { return m.sliding(e, r.size) }
	case "session":
		r.wait, r.take = r.size+1, func(m *model, e event) bool { return m.session(e, r.size) }
	default:
		r.useCalendar(rnd)
	}
	r.spec, r.wait = r.spec.Grace(ms(r.grace)), r.wait+r.grace
	return r
}

// useCalendar has the input begin shortly before a change of the clock.
func (r *rule) useCalendar(rnd *rand.Rand) {
	begin := []time.Time{
		time.Date(2024, 10, 26, 12, 0, 0, 0, zone("Europe/Berlin")),
		time.Date(2018, 11, 3, 12, 0, 0, 0, zone("America/Sao_Paulo")),
		time.Date(2023, 11, 4, 12, 0, 0, 0, zone("America/Havana")),
	}[rnd.IntN(3)]
	first, begins := time.Weekday(rnd.IntN(7)), func(time.Time) bool { return true }
	switch r.spec = window.Days(begin.Location()); r.kind {
	case "weeks":
		r.spec, begins = window.Weeks(begin.Location(), first), func(t time.Time) bool { return t.Weekday() == first }
	case "months":
		r.spec, begins = window.Months(begin.Location()), func(t time.Time) bool { return t.Day() == 1 }
	}
	r.size, r.begin, r.tick = windowspec.Time(r.spec).SizeMs(), begin.UnixMilli(), windowspec.Time(r.spec).SizeMs()/24
	r.grace *= 3 * r.tick
	starts := calendarStarts(begin.Add(-4*ms(r.size)), begin.Add(30*ms(r.size)), begins)
	r.take = func(m *model, e event) bool { return m.calendar(e, starts) }
}

// events are out of order, with late ones, duplicates, nulls and pauses.
func (r rule) events(rnd *rand.Rand) (all []event) {
	now := r.begin
	for len(all) < 50 {
		now += r.tick * rnd.Int64N(3)
		e := event{[]string{"a", "a", "a", "b", "c", "d", ""}[rnd.IntN(7)], 100 * rnd.Int64N(12), max(0, now-rnd.Int64N(2))}
		switch rnd.IntN(12) {
		case 0:
			now += r.tick * rnd.Int64N(40)
		case 1:
			all = append(all, e)
		case 2, 3, 4:
			e.at = max(0, e.at-r.tick*rnd.Int64N(40))
		}
		all = append(all, e)
	}
	return all
}

func (r rule) topology(mode string) *processor.Topology {
	t := processor.NewTopology("app")
	emit := map[string]window.EmitMode{"commit": window.OnCommit, "close": window.OnClose}[mode]
	grouped, late := kstream.From(t, input).GroupByKey(), func(s *kstream.KStream[key, value]) { s.To(tooLate) }
	if r.kind == "session" {
		table := grouped.Sessions(window.Session(ms(r.size)).Grace(ms(r.grace))).Emit(emit).Late(late).Aggregate("windows", everything)
		write(table, mode, func(k window.SessionKey[key]) row { return row{k.Key.Value, k.Start, k.End} })
	} else {
		write(grouped.Windowed(r.spec).Emit(emit).Late(late).Aggregate("windows", everything), mode, rowOf)
	}
	return t
}

func rowOf(k window.Key[key]) row { return row{k.Key.Value, k.Start, k.End} }

// write sends the changes of a table to results, and the sum of each key's windows to totals.
func write[W any](table *ktable.KTable[W, result], mode string, rowOf func(W) row) {
	switch mode {
	case "interval":
		table = table.EmitEvery("held", time.Second)
	case "suppress":
		table = table.Suppress("held", ktable.UntilWindowCloses())
	}
	kstream.FromTable(table).Map(func(w W, r opt.V[result]) (key, value) {
		return opt.Some(fmt.Sprint(rowOf(w))), value{Value: digest(r.Value), OK: r.OK}
	}).To(results)
	table.GroupBy("by-key", func(w W, _ result) key { return opt.Some(rowOf(w).key) }).Aggregate("totals", agg.Sum(digest), ktable.NoExpiry()).To(totals)
}

// Each kind of window, in each way of emission, ends with the rows of the model. A group of the table has their sum, so
// the old values of the changes are right.
func TestWindowsAreThoseOfTheModelThroughCrashes(t *testing.T) {
	for _, kind := range []string{"tumbling", "hopping", "sliding", "session", "days", "weeks", "months"} {
		for _, mode := range []string{"update", "commit", "close", "suppress", "interval"} {
			t.Run(kind+"/"+mode, func(t *testing.T) {
				crashsim.Trials(t, 4, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) { trial(t, rnd, cfg, newRule(rnd, kind), mode) })
			})
		}
	}
}

func trial(t *testing.T, rnd *rand.Rand, cfg crashsim.Config, r rule, mode string) {
	cfg.Partitions = 1 + rnd.Int32N(2)
	run := crashsim.New(t, rnd, r.topology(mode), cfg)
	models := []*model{{wait: r.wait, rows: map[row][]int64{}}, {wait: r.wait, rows: map[row][]int64{}}}
	intervals := 0
	for _, e := range r.events(rnd) {
		m := models[run.PartitionOf([]byte(e.key))]
		run.Send(input, e.record())
		if e.key != "" && (e.value != 0 || r.kind != "sliding") {
			if m.now = max(m.now, e.at); !r.take(m, e) {
				m.late++
			}
		}
		if mode == "interval" && rnd.IntN(10) == 0 {
			run.Pass(time.Second)
			intervals++
			compare(t, run, models, false, intervals+1)
		}
	}
	run.Settle()
	run.Crash()
	switch mode {
	case "interval":
		run.Pass(time.Second)
		compare(t, run, models, false, intervals+1)
		if n := run.Rows("held"); n > 0 {
			t.Errorf("%d rows are left in the buffer", n)
		}
	case "close", "suppress":
		compare(t, run, models, true, 1)
		run.Idle(ms(2*r.size + r.wait))
		compare(t, run, models, false, 1)
	default:
		compare(t, run, models, false, 1000)
	}
}

// compare checks the output so far, in which a row may have been sent on at most so many times.
func compare(t *testing.T, run *crashsim.Run, models []*model, onlyClosed bool, times int) {
	t.Helper()
	want, got, sent := map[string]int64{}, map[string]int64{"late": int64(len(run.Read(tooLate)))}, map[string]int{}
	for _, m := range models {
		want["late"] += int64(m.late)
		for r, values := range m.rows {
			if onlyClosed && !m.closed(r) {
				continue
			}
			for _, v := range slices.Concat(values, []int64{1}) {
				want[fmt.Sprint(r)] += v
				want[r.key] += v
			}
		}
	}
	for _, r := range run.Read(results) {
		name := r.Key.Value
		if got[name] = r.Value.Value; !r.Value.OK {
			delete(got, name)
		}
		if sent[name]++; sent[name] > times {
			t.Fatalf("%s was sent on more than %d times", name, times)
		}
	}
	for _, r := range run.Read(totals) {
		got[r.Key.Value] = r.Value
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("(-model +got):\n%s", diff)
	}
}

// The second record begins the window after it with the result of the window that it is added to.
func TestASlidingWindowThatBeginsAfterARecordLacksIt(t *testing.T) {
	for _, mode := range []string{"update", "commit", "close"} {
		for _, begin := range []int64{0, 1000} { // windows at the epoch take another way
			r := rule{kind: "sliding", spec: window.Sliding(ms(9)).Grace(ms(20))}
			run := crashsim.New(t, testkit.Rand(t), r.topology(mode), crashsim.Config{Partitions: 1})
			m := &model{wait: 21, rows: map[row][]int64{}}
			for n := range int64(20) { // a commit between the records may hide the mistake
				for _, e := range []event{{fmt.Sprint(n), 1000, begin + 12}, {fmt.Sprint(n), 700, begin + 3}} {
					run.Send(input, e.record())
					m.sliding(e, 9)
				}
			}
			run.Settle()
			run.Idle(ms(100))
			compare(t, run, []*model{m}, false, 1000)
		}
	}
}
