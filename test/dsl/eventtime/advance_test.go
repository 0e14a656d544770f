// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/window"
)

const ms = time.Millisecond

func textsOf[K any](rows *ktable.KTable[K, string]) stream {
	return kstream.FromTable(rows).Map(func(_ K, row opt.V[string]) (string, string) { return "k", row.Value })
}

func concurrently(in stream) stream {
	return in.MapValuesAsync(4, func(_ context.Context, _, text string) (string, error) { return text, nil })
}

// waitingSteps each hold back the record "a" of the time 90, for 100 ms or more.
var waitingSteps = map[string]func(t *processor.Topology, in stream) stream{
	"windows": func(_ *processor.Topology, in stream) stream {
		return textsOf(in.GroupByKey().Windowed(window.Tumbling(100*ms).Grace(100*ms)).Emit(window.OnClose).Reduce("step", pair))
	},
	"windows between concurrent steps": func(_ *processor.Topology, in stream) stream {
		return concurrently(textsOf(concurrently(in).GroupByKey().Windowed(window.Tumbling(200*ms).Grace(0)).Emit(window.OnClose).Reduce("step", pair)))
	},
	"sessions": func(_ *processor.Topology, in stream) stream {
		return textsOf(in.GroupByKey().Sessions(window.Session(100*ms).Grace(0)).Emit(window.OnClose).Reduce("step", pair))
	},
	"count windows": func(_ *processor.Topology, in stream) stream {
		return textsOf(in.GroupByKey().CountWindows(window.Count(5).OrAfter(100*ms)).Emit(window.OnClose).Reduce("step", pair))
	},
	"suppress until close": func(_ *processor.Topology, in stream) stream {
		return textsOf(in.GroupByKey().Windowed(window.Tumbling(200*ms).Grace(0)).Reduce("step", pair).Suppress("held", ktable.UntilWindowCloses()))
	},
	"suppress for a time": func(_ *processor.Topology, in stream) stream {
		return textsOf(in.ToTable("step").Suppress("held", ktable.UntilTimeLimit(100*ms)))
	},
	"left join": func(t *processor.Topology, in stream) stream {
		others := kstream.From(t, prices).MapValues(value.text)
		return in.LeftJoin("step", others, window.Within(100*ms).Grace(0), func(text string, _ opt.V[string]) string { return text })
	},
	"join with grace": func(t *processor.Topology, in stream) stream {
		rows := ktable.FromWith(t, "prices", prices, ktable.Versioned(time.Hour))
		return in.LeftJoinTable(rows, func(text string, _ opt.V[value]) string { return text }, kstream.Named("step"), kstream.Grace(100*ms))
	},
	"pattern with lateness": func(_ *processor.Topology, in stream) stream {
		p := cep.Begin("any", func(string) bool { return true }).Within(ms)
		return cep.Detect(in.GroupByKey(), "step", p, func(cep.Match[string]) string { return "a" }, cep.Lateness(100*ms))
	},
}

// summed sends the results of a waiting step through a repartition topic into windows without a grace period.
func summed(t *testing.T, waiting func(*processor.Topology, stream) stream, cfg ...processor.Config) *testdriver.Driver {
	t.Helper()
	top := processor.NewTopology("app")
	held := waiting(top, kstream.From(top, orders).MapValues(value.text))
	all := held.GroupBy("all", func(_, _ string) string { return "all" })
	textsOf(all.Windowed(window.Tumbling(100*ms).Grace(0)).Emit(window.OnClose).Reduce("sums", pair)).To(results)
	d := testdriver.Partitioned(t, top, 4, cfg...)
	load(d, "orders", at(90, "a", 0))
	return d
}

func TestResultsThatWaitAreNotLateWhenTimeAdvances(t *testing.T) {
	for name, waiting := range waitingSteps {
		t.Run(name, func(t *testing.T) {
			d := summed(t, waiting)
			for now := int64(90); now < 190; now++ {
				d.AdvanceStreamTime(epoch + now)
			}
			expect(t, resultsOf(d))
			for now := int64(190); now <= 300; now++ {
				d.AdvanceStreamTime(epoch + now)
			}
			expect(t, resultsOf(d), "k=a@90")
		})
	}
}

func TestFinishSendsAllThatWaits(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Oslo")
	if err != nil {
		t.Fatal(err)
	}
	steps := maps.Clone(waitingSteps)
	for name, spec := range map[string]window.TimeSpec{"sliding": window.Sliding(ms).Grace(0), "months": window.Months(zone).Grace(0)} {
		steps[name] = func(_ *processor.Topology, in stream) stream {
			return textsOf(in.GroupByKey().Windowed(spec).Emit(window.OnClose).Reduce("step", pair))
		}
	}
	for name, waiting := range steps {
		t.Run(name, func(t *testing.T) {
			d := summed(t, waiting, processor.Config{EmitInterval: time.Hour})
			d.Finish()
			expect(t, resultsOf(d), "k=a@90")
			if err := d.PipeBytes("orders", at(95, "b", 0).bytes()); err == nil || !strings.Contains(err.Error(), "Finish") {
				t.Errorf("a record after the end gives the error %v", err)
			}
		})
	}
}

func TestFinishEndsPartialMatchesAtTheirOwnTime(t *testing.T) {
	always := func(string) bool { return true }
	for name, p := range map[string]cep.Pattern[string]{
		"within":          cep.Begin("first", always).FollowedBy("second", always).Within(50 * ms),
		"within previous": cep.Begin("first", always).FollowedBy("second", always).WithinPrevious(50 * ms).Unbounded(),
	} {
		t.Run(name, func(t *testing.T) {
			top, none := processor.NewTopology("app"), func(cep.Match[string]) string { return "none" }
			_, expired := cep.DetectExpired(kstream.From(top, orders).MapValues(value.text).GroupByKey(), "step", p, none, none, cep.Lateness(0))
			expired.To(results)
			d := testdriver.New(t, top)
			load(d, "orders", at(90, "a", 0))
			d.Finish()
			expect(t, resultsOf(d), "k=none@140")
		})
	}
}

func TestFinishSendsResultsThatWaitForCommits(t *testing.T) {
	d := summed(t, func(_ *processor.Topology, in stream) stream {
		first := textsOf(in.GroupByKey().Reduce("first", pair, ktable.Emit(window.OnCommit)))
		return textsOf(first.GroupByKey(kstream.Named("again")).Reduce("second", pair, ktable.Emit(window.OnCommit)))
	})
	d.Finish()
	expect(t, resultsOf(d), "k=a@90")
}

func TestRowsExpireWhenTimeAdvancesAndStayAtTheEnd(t *testing.T) {
	top := processor.NewTopology("app")
	ktable.FromWith(top, "latest", orders, ktable.Expire(100*ms))
	d, rows := testdriver.Partitioned(t, top, 4), state.KeyValue[string, value]("latest")
	for i := range int64(10) {
		load(d, "orders", record{key: fmt.Sprint(i), text: "a", at: epoch + i})
	}
	d.AdvanceStreamTime(epoch + 103)
	d.Finish()
	_, expired := d.Get(rows, "3")
	if _, ok := d.Get(rows, "4"); !ok || expired || len(d.All(rows)) != 6 {
		t.Errorf("the rows are %v, want those from 4 on", d.All(rows))
	}
}

func TestPunctuationsRunWhenTimeAdvancesAndOnceAtTheEnd(t *testing.T) {
	ticks := func(pc *processor.Context[string, string]) (func(processor.Record[string, string]) error, error) {
		pc.EveryStreamTime(100*ms, func(at int64) error {
			return pc.Forward(processor.Record[string, string]{Key: "k", Value: "tick", Timestamp: at})
		})
		return func(processor.Record[string, string]) error { return nil }, nil
	}
	for _, before := range []func(stream) stream{func(in stream) stream { return in }, concurrently} {
		top := processor.NewTopology("app")
		before(kstream.From(top, orders).MapValues(value.text)).ProcessWith("ticks", ticks).To(results)
		d := testdriver.New(t, top)
		load(d, "orders", at(10, "a", 0))
		d.AdvanceStreamTime(epoch + 99)
		d.AdvanceStreamTime(epoch + 250)
		d.Finish()
		expect(t, resultsOf(d), "k=tick@10", "k=tick@250", "k=tick@300")
	}
}
