// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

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
			return ktable.From(top, "r", topic.Windowed[string, string]("r", time.Hour))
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
			err := top.Graph().Check()
			if tt.fits && err != nil || !tt.fits && (err == nil || !strings.Contains(err.Error(), "windows of different sizes, 24h0m0s and ")) {
				t.Errorf("%s, %s: got %v", kind, name, err)
			}
		}
	}
}

func TestALateRecordCountsOnce(t *testing.T) {
	for _, spec := range []window.TimeSpec{window.Hopping(ms(10), ms(1)), window.Sliding(ms(10))} {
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
	product := func(window.Key[string], string) string { return "p" }
	crashsim.Trials(t, 2, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		top := processor.NewTopology("app")
		l := kstream.From(top, named("l")).GroupByKey().Windowed(window.Tumbling(ms(10))).Reduce("l", concat, ktable.Retention(ms(200)))
		l.JoinForeign("join", ktable.From(top, "r", named("r")), product, concat).To(topic.Windowed[string, string]("out", ms(10)))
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
