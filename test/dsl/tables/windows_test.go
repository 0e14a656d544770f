// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type windowTable = *ktable.KTable[window.Key[string], string]

func windowsOf(top *processor.Topology, name string, spec window.TimeSpec) windowTable {
	return kstream.From(top, named(name)).GroupByKey().Windowed(spec).Reduce(name, concat)
}

func TestAJoinOfWindowsNeedsOneSize(t *testing.T) {
	day := window.Tumbling(24 * time.Hour)
	for name, tt := range map[string]struct {
		other func(*processor.Topology) windowTable
		fits  bool
	}{
		"hours":         {func(top *processor.Topology) windowTable { return windowsOf(top, "r", window.Tumbling(time.Hour)) }, false},
		"months":        {func(top *processor.Topology) windowTable { return windowsOf(top, "r", window.Months(time.UTC)) }, false},
		"calendar days": {func(top *processor.Topology) windowTable { return windowsOf(top, "r", window.Days(time.UTC)) }, true},
		"hopping days": {func(top *processor.Topology) windowTable {
			return windowsOf(top, "r", window.Hopping(24*time.Hour, time.Hour))
		}, true},
		"a topic of hours": {func(top *processor.Topology) windowTable {
			return ktable.FromWith(top, "r", topic.Windowed[string, string]("r", time.Hour), ktable.NoExpiry())
		}, false},
	} {
		for kind, join := range map[string]func(l, r windowTable){
			"tables": func(l, r windowTable) { l.Join(r, both) },
			"stream and table": func(l, r windowTable) {
				kstream.FromTable(l).JoinTable(r, func(_ text, v string) string { return v })
			},
		} {
			top := processor.NewTopology("app")
			join(windowsOf(top, "l", day), tt.other(top))
			err := plan.GraphOf(top).Check()
			if tt.fits && err != nil || !tt.fits && (err == nil || !strings.Contains(err.Error(), "windows of different sizes, 24h0m0s and ")) {
				t.Errorf("%s, %s: got %v", kind, name, err)
			}
		}
	}
}

func TestALateRecordCountsOnce(t *testing.T) {
	for _, spec := range []window.TimeSpec{window.Hopping(ms(10), ms(1)).Grace(0), window.Sliding(ms(10)).Grace(0)} {
		top := processor.NewTopology("app")
		windowsOf(top, "in", spec)
		d := testdriver.New(t, top)
		for _, at := range []int64{100, 101, 102, 103, 110, 101, 50} {
			d.Pipe(withNulls("in"), change{Key: "k", Value: opt.Some("v"), Timestamp: at})
		}
		same(t, "dropped", map[string]int64{"late": 2}, d.Dropped())
	}
}

// One key is far behind the other, in another partition. Its window keeps its subscription.
func TestSubscriptionsEndWithTheirWindows(t *testing.T) {
	const windows = 2000
	crashsim.Trials(t, 2, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		top := processor.NewTopology("app")
		l := kstream.From(top, named("l")).GroupByKey().Windowed(window.Tumbling(ms(10)).Grace(0)).Reduce("l", concat, ktable.Retention(ms(200)))
		l.JoinForeign("join", ktable.From(top, "r", named("r")), onlyProduct, concat).To(topic.Windowed[string, string]("out", ms(10)))
		cfg.Partitions = 2
		run, behind := crashsim.New(t, rnd, top, cfg), "a"
		for run.PartitionOf([]byte(behind)) == run.PartitionOf([]byte("ahead")) {
			behind += "a"
		}
		all, want := []input{{"l", change{Key: behind, Value: opt.Some("v")}}}, rows{behind + " 0": "vp"}
		for i := range int64(windows) {
			all = append(all, input{"l", change{Key: "ahead", Value: opt.Some("v"), Timestamp: 10 * i}})
			if i >= windows-20 {
				want[fmt.Sprint("ahead ", 10*i)] = "vp"
			}
		}
		send(run, all)
		if n := run.Rows("join-subscriptions"); n > windows/4 {
			t.Errorf("%d subscriptions are left of %d", n, windows)
		}
		send(run, []input{{"r", change{Key: "p", Value: opt.Some("p")}}})
		got := rows{}
		for _, r := range run.Read(topic.Windowed[string, string]("out", ms(10))) {
			got[fmt.Sprint(r.Key.Key, " ", r.Key.Start)] = r.Value
		}
		same(t, "results", want, got)
	})
}

func onlyProduct(window.Key[string], string) string { return "p" }

// Each of these keeps windows in stores without a retention.
func TestStoresOfWindowsNeedAnExpiry(t *testing.T) {
	const windows = 300
	type options = []ktable.OptionFor[string]
	spec, via := window.Tumbling(ms(10)).Grace(0), topic.Windowed[string, string]("via", ms(10))
	stored := func(o options) options { return append(o, ktable.Store("s")) }
	closed := func(top *processor.Topology) windowTable {
		return kstream.From(top, named("l")).GroupByKey().Windowed(spec).Emit(window.OnClose).Reduce("l", concat)
	}
	updates := func(top *processor.Topology) windowTable { return windowsOf(top, "l", spec) }
	foreign := func(top *processor.Topology, l windowTable, o options) {
		l.LeftJoinForeign("s", ktable.From(top, "r", named("r")), onlyProduct, left, o...).To(via)
	}
	changes := func(top *processor.Topology) *kstream.KStream[window.Key[string], string] {
		return kstream.FromTable(updates(top)).MapValues(func(v text) string { return v.Value })
	}
	for name, tt := range map[string]struct {
		define func(top *processor.Topology, o options)
		stores string
	}{
		"mapped":      {func(top *processor.Topology, o options) { updates(top).MapValues(unchanged, stored(o)...) }, "s"},
		"joined":      {func(top *processor.Topology, o options) { l := updates(top); l.Join(l, both, stored(o)...) }, "s"},
		"to a table":  {func(top *processor.Topology, o options) { changes(top).ToTable("s", o...) }, "s"},
		"reduced":     {func(top *processor.Topology, o options) { changes(top).GroupByKey().Reduce("s", concat, o...) }, "s"},
		"of a topic":  {func(top *processor.Topology, o options) { updates(top).To(via); ktable.FromWith(top, "s", via, o...) }, "s"},
		"left closed": {func(top *processor.Topology, o options) { foreign(top, closed(top), o) }, "s-rows s-subscriptions"},
		"left joined": {func(top *processor.Topology, o options) { l := updates(top); foreign(top, l.Join(l, both), o) }, "s-rows s-subscriptions"},
		"left suppressed": {func(top *processor.Topology, o options) {
			foreign(top, updates(top).Suppress("held", ktable.UntilWindowCloses()), o)
		}, "s-rows s-subscriptions"},
		"grouped": {func(top *processor.Topology, o options) {
			if len(o) > 0 {
				o = stored(o)
			}
			l := closed(top)
			l.Join(l, both, o...).GroupBy("g", onlyProduct).Aggregate("g", members, ktable.NoExpiry())
		}, "s"},
	} {
		t.Run(name, func(t *testing.T) {
			top := processor.NewTopology("app")
			tt.define(top, nil)
			if err := plan.GraphOf(top).Check(); err == nil || !strings.Contains(err.Error(), "ktable.Expire") {
				t.Errorf("without an option: got %v", err)
			}
			top = processor.NewTopology("app")
			tt.define(top, options{ktable.Expire(ms(200))})
			run := crashsim.New(t, testkit.Rand(t), top, crashsim.Config{Partitions: 2})
			var all []input
			for i := range int64(windows) {
				all = append(all, input{"l", change{Key: string(rune('a' + i%5)), Value: opt.Some("v"), Timestamp: 10 * i}})
			}
			send(run, all)
			for store := range strings.FieldsSeq(tt.stores) {
				if n := run.Rows(store); n > 30 || n == 0 && name != "grouped" {
					t.Errorf("%s has %d rows of %d windows", store, n, windows)
				}
			}
		})
	}
}

// The store of the aggregation has dropped a window by the time at which Suppress sends it on.
func TestSuppressedWindowsAreJoinedByForeignKey(t *testing.T) {
	top, out := processor.NewTopology("app"), topic.Windowed[string, string]("out", ms(10))
	windowsOf(top, "l", window.Tumbling(ms(10)).Grace(0)).Suppress("held", ktable.UntilWindowCloses()).
		JoinForeign("join", ktable.From(top, "r", named("r")), onlyProduct, concat, ktable.NoExpiry()).To(out)
	d := testdriver.New(t, top)
	d.Pipe(withNulls("r"), change{Key: "p", Value: opt.Some("p")})
	for _, at := range []int64{0, 100} {
		d.Pipe(withNulls("l"), change{Key: "k", Value: opt.Some("v"), Timestamp: at})
	}
	if got := d.ReadAll(out); len(got) != 1 || got[0].Value != "vp" {
		t.Errorf("got %v, want the first window", got)
	}
}

func TestAGlobalTableOfWindowsNeedsAnExpiry(t *testing.T) {
	for name, tt := range map[string]struct {
		options []ktable.GlobalOption
		want    string
	}{
		"no option":   {nil, "ktable.Expire"},
		"a retention": {[]ktable.GlobalOption{ktable.AllowRetention()}, "ktable.Expire"},
		"an expiry":   {[]ktable.GlobalOption{ktable.AllowRetention(), ktable.Expire(time.Hour)}, ""},
		"no expiry":   {[]ktable.GlobalOption{ktable.NoExpiry()}, ""},
		"versions":    {[]ktable.GlobalOption{ktable.NoExpiry(), ktable.Versioned(time.Hour)}, "ktable.Versioned is not for a global table"},
	} {
		top := processor.NewTopology("app")
		ktable.GlobalWith(top, "g", topic.Windowed[string, string]("g", ms(10)), tt.options...)
		windowsOf(top, "l", window.Tumbling(ms(10)).Grace(0))
		if err := plan.GraphOf(top).Check(); (err == nil) != (tt.want == "") || !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: got %v, want an error with %q", name, err, tt.want)
		}
	}
}

func TestTheWindowsOfAGlobalTableExpire(t *testing.T) {
	top, windows := processor.NewTopology("app"), topic.Windowed[string, string]("g", ms(10))
	g := ktable.GlobalWith(top, "g", windows, ktable.Expire(ms(100)))
	at := func(start int64) window.Key[string] {
		return window.Key[string]{Key: "k", Start: start, End: start + 10}
	}
	starts, out := topic.Of[string, int64]("in"), topic.Of[string, string]("out")
	kstream.From(top, starts).LeftJoinGlobal(g, func(_ string, start int64) window.Key[string] { return at(start) },
		func(_ int64, row text) string { return row.Value }).To(out)
	d := testdriver.New(t, top)
	put := func(start int64, value string, timestamp int64) {
		d.Pipe(windows, processor.Record[window.Key[string], string]{Key: at(start), Value: value, Timestamp: timestamp})
	}
	expect := func(when string, want ...string) {
		t.Helper()
		var got []string
		for i := range want {
			d.Pipe(starts, processor.Record[string, int64]{Key: "k", Value: 10 * int64(i)})
			got = append(got, d.ReadAll(out)[0].Value)
		}
		same(t, when, want, got)
	}
	put(0, "a", 5)
	put(10, "b", 19)
	put(10, "c", 10)
	put(20, "d", 104)
	expect("within their life", "a", "c", "d")
	put(30, "e", 118)
	expect("after the life of the first", "", "c", "d", "e")
	put(0, "late", 6)
	expect("after an update that has expired", "", "c")
	put(30, "f", 119)
	expect("after the life of the second", "", "", "d", "f")
}
