// SPDX-License-Identifier: Apache-2.0

package windows

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/window"
)

func wantSent(t *testing.T, d *testdriver.Driver, want ...string) {
	t.Helper()
	var got []string
	for _, r := range d.ReadAll(results) {
		got = append(got, fmt.Sprint(r.Key.Value, " ", r.Value.Value))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func pipe(d *testdriver.Driver, times ...int64) {
	for _, at := range times {
		d.Pipe(input, event{"a", 100, at}.record())
	}
}

func TestAWindowIsSentAtEachIntervalAndWhenItCloses(t *testing.T) {
	d := testdriver.New(t, rule{spec: window.Tumbling(ms(10)).Grace(0)}.topology("interval"))
	pipe(d, 1, 2)
	d.Commit()
	d.AdvanceWallClock(ms(999))
	wantSent(t, d)
	d.AdvanceWallClock(ms(1))
	wantSent(t, d, "{a 0 10} 201")
	d.AdvanceWallClock(time.Second)
	wantSent(t, d)
	pipe(d, 3, 10)
	wantSent(t, d, "{a 0 10} 301")
}

func TestOnlySessionsThatWereSentAreDeleted(t *testing.T) {
	d := testdriver.New(t, rule{kind: "session", size: 5}.topology("interval"))
	pipe(d, 1, 2)
	d.AdvanceWallClock(time.Second)
	wantSent(t, d, "{a 1 2} 201")
	pipe(d, 6, 10, 14)
	wantSent(t, d)
	d.AdvanceWallClock(time.Second)
	wantSent(t, d, "{a 1 2} 0", "{a 1 14} 501")
}

func TestCountWindowsAreSentAtAnInterval(t *testing.T) {
	top := processor.NewTopology("app")
	table := kstream.From(top, input).GroupByKey().CountWindows(window.Count(3)).Emit(window.OnUpdate).Aggregate("windows", everything)
	write(table, "interval", func(k window.CountKey[key]) row { return row{key: k.Key.Value, start: k.Index} })
	d := testdriver.New(t, top)
	pipe(d, 1, 2, 3, 4)
	wantSent(t, d)
	d.AdvanceWallClock(time.Second)
	wantSent(t, d, "{a 0 0} 301", "{a 1 0} 101")
}

func TestAnAggregateIsCopiedOncePerInterval(t *testing.T) {
	copies := 0
	counted := agg.Of(everything.Init, everything.AddOwned, agg.InPlace(func(r result) result { copies++; return everything.Own(r) }))
	top := processor.NewTopology("app")
	var sent []result
	kstream.FromTable(kstream.From(top, input).GroupByKey().Aggregate("all", counted).EmitEvery("held", time.Second)).
		Foreach(func(r processor.Record[key, opt.V[result]]) { sent = append(sent, r.Value.Value) })
	d := testdriver.New(t, top)
	for range 2 {
		pipe(d, 1, 2, 3)
		d.AdvanceWallClock(time.Second)
	}
	if copies != 2 || len(sent) != 2 || digest(sent[0]) != 301 || digest(sent[1]) != 601 {
		t.Errorf("%d copies and %d results, want 2 of each, which stay as they were sent", copies, len(sent))
	}
}

func TestWrongArgumentsAreErrorsOfTheTopology(t *testing.T) {
	top := processor.NewTopology("app")
	g := kstream.From(top, input).GroupByKey()
	g.Aggregate("a", everything).EmitEvery("zero", ms(0)).EmitEvery("short", time.Microsecond)
	g.Windowed(window.Days(nil)).Aggregate("b", agg.Top(0, func(value) int64 { return 0 }))
	g.Aggregate("c", everything, ktable.Values(serde.JSON[result]()))
	_, err := plan.GraphOf(top).Build()
	for _, want := range []string{"interval 0s", "interval 1µs", "time zone", `store "b": agg.Top: n is 0`, `store "c": the JSON`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
