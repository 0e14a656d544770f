// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/window"
)

// A tally identifies a set of texts, whatever their order.
type tally struct{ Count, Sum int64 }

// merges counts the calls of the merge function of tallying.
var merges atomic.Int64

// mergedTallies panics for the text "bad".
var mergedTallies = agg.Of(func() tally { return tally{} }, func(t tally, text string) tally {
	if text == "bad" {
		panic("a bad text")
	}
	return tally{t.Count + 1, t.Sum + int64(hash(text))}
}).Merge(func(a, b tally) tally {
	merges.Add(1)
	return tally{a.Count + b.Count, a.Sum + b.Sum}
})

var tallying = mergedTallies.InAnyOrder()

type tallies = *ktable.KTable[window.Key[string], tally]

// countsOf returns the number of texts in each window.
func countsOf(rows tallies) stream {
	return kstream.FromTable(rows).Map(func(_ window.Key[string], row opt.V[tally]) (string, string) { return "k", fmt.Sprint(row.Value.Count) })
}

// tallied defines the step of a scenario whose records may be combined.
func tallied(s *step, in stream) stream {
	spec := window.Tumbling(length)
	if s.op == hoppingTallies {
		spec = window.Hopping(length, 6*time.Millisecond)
	}
	rows := in.GroupBy(s.name, func(_, text string) string { return keyOf(text) }).Windowed(spec.Grace(wait)).Emit(window.OnClose).Aggregate(s.name, tallying)
	return kstream.FromTable(rows).Map(func(k window.Key[string], row opt.V[tally]) (string, string) {
		return fmt.Sprint(k.Key, "/", k.Start), fmt.Sprint(row.Value)
	}).Repartition(s.name + "-closed")
}

func TestCombiningChangesNoResult(t *testing.T) {
	compareWithDriver(t, 200, tumblingTallies, hoppingTallies)
}

// compareWithDriver appends one of the two steps to random scenarios, and runs them in an engine that is killed once.
// The driver never combines records.
func compareWithDriver(t *testing.T, scenarios int, tumbling, hopping operator) {
	t.Helper()
	seeds, combining := testkit.Seeds(t, scenarios), 0
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newScenario(seed, false, 4*grace)
			then := func(op operator, name string) { s.result = &step{op: op, name: name, from: []*step{s.result}} }
			then([]operator{tumbling, tumbling, hopping}[seed%3], "tallies")
			switch seed % 5 { // steps that depend on the order of the results
			case 0:
				then(rekey, "rekeyed-tallies")
				then(windows, "of-tallies")
			case 1:
				then(rekey, "rekeyed-tallies")
				then(reduce, "of-tallies")
				then(updatesOf, "")
			}
			d := s.loaded(t)
			d.Run()
			want, before := sorted(resultsOf(d)), merges.Load()
			synctest.Test(t, func(t *testing.T) {
				if diff := cmp.Diff(want, sorted(s.engineResults(t, 1<<(seed/3%3)))); diff != "" {
					t.Errorf("%v in %d partitions (-driver +engine):\n%s", s.result, s.partitions, diff)
				}
			})
			if seed%3 < 2 && merges.Load() > before { // tumbling windows merge nothing else
				combining++
			}
		})
	}
	if combining < len(seeds)/10 {
		t.Errorf("only %d of %d scenarios have merged partial aggregates", combining, len(seeds))
	}
}

type timeWindowed = *kstream.TimeWindowed[string, string]

func byMinute(top *processor.Topology) timeWindowed {
	return ordersOf(top).GroupBy("all", all).Windowed(window.Tumbling(time.Minute).Grace(0)).Emit(window.OnClose)
}

func topologyOf(rows func(timeWindowed) tallies) *processor.Topology {
	top := processor.NewTopology("app")
	countsOf(rows(byMinute(top))).To(results)
	return top
}

func combinable(w timeWindowed) tallies { return w.Aggregate("minutes", tallying) }

var repartitioned = kafkaio.Partition{Topic: "app-all-repartition"}

// backlog writes the records at(0, "a", 0), at(1, "a", 0) and so on.
func (s *site) backlog(records int64) {
	for ms := range records {
		s.write("orders", at(ms, "a", 0))
	}
}

// lookedUp returns rows, after adding a join that looks each of its results up.
func lookedUp(rows tallies) tallies {
	kstream.FromTable(rows).JoinTable(rows, func(_ opt.V[tally], row tally) tally { return row })
	return rows
}

func TestRecordsAreCombinedOnlyIfNobodyCanTell(t *testing.T) {
	expectWritten(t, map[string]combiningCase{
		"on close":           {combinable, 2},
		"an order may count": {func(w timeWindowed) tallies { return w.Aggregate("minutes", mergedTallies) }, 101},
		"every update":       {func(w timeWindowed) tallies { return combinable(w.Emit(window.OnUpdate)) }, 101},
		"late records":       {func(w timeWindowed) tallies { return combinable(w.Late(func(stream) {})) }, 101},
		"deleted rows": {func(w timeWindowed) tallies {
			return w.Aggregate("minutes", tallying, ktable.DeleteIf(func(t tally) bool { return t.Count == 0 }))
		}, 101},
		"another aggregation": {func(w timeWindowed) tallies { w.Reduce("texts", pair); return combinable(w) }, 101},
		"floats in JSON": {func(w timeWindowed) tallies {
			largest := w.Aggregate("minutes", agg.Max(func(string) float64 { return 100 }), ktable.Values(serde.JSON[opt.V[float64]]()))
			return largest.MapValues(func(n opt.V[float64]) tally { return tally{Count: int64(n.Value)} })
		}, 101},
		"a lookup": {func(w timeWindowed) tallies { return lookedUp(combinable(w)) }, 101},
		"stream time": {func(w timeWindowed) tallies {
			rows := combinable(w)
			withStreamTime(countsOf(rows).SelectKey(all), "times")
			return rows
		}, 101},
	})
}

// A combiningCase is an aggregation, with the number of records that 101 input records leave in its repartition topic.
type combiningCase struct {
	rows    func(timeWindowed) tallies
	written int
}

func expectWritten(t *testing.T, cases map[string]combiningCase) {
	t.Helper()
	for name, tt := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 1, "orders")
				s.backlog(100)
				s.write("orders", at(minute, "a", 0))
				s.start(topologyOf(tt.rows))
				time.Sleep(5 * time.Second) // of the bubble; the topic is not purged yet
				if got := len(s.Records(repartitioned)); got != tt.written {
					t.Errorf("the repartition topic has %d records, want %d", got, tt.written)
				}
				if got := sorted(s.results()); !strings.Contains(strings.Join(got, " "), "k=100@99") {
					t.Errorf("the results %v lack the first minute", got)
				}
			})
		})
	}
}

func dropped(app *engine.App) (byReason map[string]int64) {
	byReason = map[string]int64{}
	for _, task := range app.Progress().Tasks {
		for drop, n := range task.Dropped {
			byReason[drop.Reason] += n
		}
	}
	return byReason
}

func TestEachLateRecordOfAPartialAggregateIsCounted(t *testing.T) {
	for _, rows := range []func(timeWindowed) tallies{combinable, heldUntilClose} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 1, "orders")
			s.write("orders", at(5, "a", 0))
			s.write("orders", at(minute, "a", 0))
			s.backlog(7)
			s.start(topologyOf(rows))
			expect(t, s.results(), "k=1@5")
			if got := dropped(s.apps[0]); len(got) != 1 || got["late"] != 7 {
				t.Errorf("dropped: %v, want 7 late records", got)
			}
		})
	}
}

func TestAPanicOfTheAggregatorSkipsOnlyItsRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, "orders")
		for i, text := range []string{"bad", "a", "b", "bad", "c"} {
			s.write("orders", at(int64(i), text, 0))
		}
		s.write("orders", at(minute, "a", 0))
		s.policies[plan.Processing].Action = plan.Skip
		s.start(topologyOf(combinable))
		expect(t, s.results(), "k=3@4")
	})
}

func TestAHeaderOfTheProgramIsNeverTakenForThatOfAPartialAggregate(t *testing.T) {
	for _, value := range [][]byte{nil, []byte("\x05minutes")} {
		synctest.Test(t, func(t *testing.T) {
			s, top := newSite(t, 1, "orders"), processor.NewTopology("app")
			ordersOf(top).Repartition("all").To(results)
			r, want := at(1, "a", 0).bytes(), []plan.Header{{Key: "mr.p", Value: value}}
			s.Append("orders", 0, plan.Raw{Key: r.Key, Value: r.Value, Timestamp: r.Timestamp, Headers: want})
			s.start(top)
			expect(t, s.results(), "k=a@1")
			if got := s.Records(kafkaio.Partition{Topic: results.Name()}); len(got) != 1 || !cmp.Equal(got[0].Headers, want) {
				t.Errorf("the results are %v, want one with the headers %v", got, want)
			}
		})
	}
}

// leavePartials runs a first version, and then undoes the progress of its aggregation. That leaves one unread partial
// aggregate of ten records in the repartition topic.
func leavePartials(t *testing.T) *site {
	t.Helper()
	first := newSite(t, 1, "orders")
	first.backlog(10)
	first.start(topologyOf(combinable))
	time.Sleep(5 * time.Second) // of the bubble
	first.stop()
	s := newSite(t, 1, "orders", repartitioned.Topic)
	for _, r := range first.Records(repartitioned) {
		// Without its place in event-time order it comes first. An interceptor could add the other header.
		r.Headers = []plan.Header{r.Headers[0], {Key: "other"}}
		s.Append(repartitioned.Topic, 0, r)
	}
	s.write("orders", at(20, "a", 0))
	s.write("orders", at(minute, "a", 0))
	return s
}

func TestANewVersionMergesThePartialAggregatesThatItFinds(t *testing.T) {
	for name, tt := range map[string]struct {
		rows func(timeWindowed) tallies
		want []string
	}{
		"every update":            {func(w timeWindowed) tallies { return combinable(w.Emit(window.OnUpdate)) }, []string{"k=10@9", "k=11@20", "k=1@60000"}},
		"another aggregation":     {func(w timeWindowed) tallies { w.Reduce("texts", pair); return combinable(w) }, []string{"k=11@20"}},
		"no declaration of order": {func(w timeWindowed) tallies { return w.Aggregate("minutes", mergedTallies) }, []string{"k=11@20"}},
		"a Suppress":              {heldUntilClose, []string{"k=11@20"}},
		"another store":           {func(w timeWindowed) tallies { return w.Aggregate("renamed", tallying) }, []string{"k=1@20"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := leavePartials(t)
				s.start(topologyOf(tt.rows))
				expect(t, s.results(), tt.want...)
			})
		})
	}
}

func TestANewVersionThatCannotMergeAPartialAggregateSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := leavePartials(t)
		s.policies[plan.Decoding].Action, s.policies[plan.Processing].Action = plan.Skip, plan.Skip
		s.start(topologyOf(func(w timeWindowed) tallies { return w.Aggregate("minutes", agg.Of(tallying.Init, tallying.Add)) }))
		expect(t, s.results())
		app := s.apps[0]
		s.apps = nil
		if err := app.Close(context.Background()); err == nil || !strings.Contains(err.Error(), `combined records for store "minutes"`) {
			t.Errorf("the application ends with %v", err)
		}
	})
}
