// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

const timed operator = "timed"

// withTimers adds a processor whose records set, replace and cancel timers. Some timers set another one.
func withTimers(in stream, name string) stream {
	onRecord := func(pc *processor.Context[string, string], r processor.Record[string, string]) error {
		h := hash(r.Value)
		if h%7 == 0 {
			return pc.Timers().Cancel(fmt.Sprint(h % 3))
		}
		return pc.Timers().Set(fmt.Sprint(h%3), r.Timestamp+int64(h%(3*span)))
	}
	onTimer := func(pc *processor.Context[string, string], t processor.Timer[string]) (err error) {
		if t.At%2 == 0 {
			err = pc.Timers().Set(t.Name, t.At+span+t.At%3)
		}
		return errors.Join(err, pc.Forward(processor.Record[string, string]{Value: fmt.Sprint(t.Name, "@", t.At), Timestamp: t.Timestamp}))
	}
	return in.ProcessValues(name, onRecord, kstream.OnTimer(onTimer))
}

// timedScenario returns a scenario with timers after a random stream, and often before windows.
func timedScenario(seed uint64, disorder int64) *scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 1)), scenario: &scenario{}, modeled: true, disorder: disorder}
	g.partitions = 1 << g.IntN(3)
	g.result = g.step(timed, g.stream(g.IntN(3)))
	switch g.IntN(4) {
	case 0:
		g.result = g.step(counts, g.step(rekey, g.result))
	case 1:
		g.result = g.step(windows, g.step(timed, g.step(rekey, g.result)))
	case 2:
		g.result = g.step(windows, g.result)
	}
	return g.scenario
}

func TestTimersByKeyGiveTheResultsOfTheDriverThroughKillsAndAtTheEnd(t *testing.T) {
	compared := 0
	for _, seed := range testkit.Seeds(t, 24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := timedScenario(seed, 4*grace)
			d := s.loaded(t)
			d.Run()
			before := resultsOf(d)
			d.Finish()
			all := sorted(append(resultsOf(d), before...))
			compared += len(all)
			synctest.Test(t, func(t *testing.T) {
				if diff := cmp.Diff(sorted(before), sorted(s.engineResults(t, 1<<(seed%3)))); diff != "" {
					t.Errorf("%v in %d partitions (-driver +engine):\n%s", s.result, s.partitions, diff)
				}
			})
			synctest.Test(t, func(t *testing.T) {
				site, topology := s.loadedSite(t), func() *processor.Topology { return s.topology(func() {}) }
				site.end = &finishAtEnd
				site.start(topology())
				time.Sleep(time.Duration(seed%15) * 100 * time.Millisecond) // of the bubble
				site.kill()
				if err := site.runTo(finishAtEnd, 2, topology); err != nil {
					t.Fatal(err)
				}
				if diff := cmp.Diff(all, sorted(site.results())); diff != "" {
					t.Errorf("%v in %d partitions, finished (-driver +engine):\n%s", s.result, s.partitions, diff)
				}
			})
		})
	}
	if compared < 400 {
		t.Errorf("the scenarios have only %d results", compared)
	}
}

func TestResultsOfTimersAreNotLate(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 50) {
		s := timedScenario(seed, grace)
		d := s.loaded(t)
		d.Finish()
		for reason := range d.Dropped() {
			if strings.Contains(reason, "late") {
				t.Errorf("seed %d: %v drops records: %v", seed, s.result, d.Dropped())
			}
		}
	}
}

func TestAProcessorSeesTheGlobalRowsThatWereWrittenBeforeItsRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		top := processor.NewTopology("app")
		rows := ktable.Global(top, "rows", topic.Of[string, string]("rows"))
		kstream.From(top, topic.Of[string, string]("in")).Process("p", func(pc *processor.Context[string, string], r processor.Record[string, string]) (err error) {
			r.Value, _, err = rows.In(pc).Get(r.Key)
			return errors.Join(err, pc.Forward(r))
		}, rows).To(results)
		s := newSite(t, 1, "in", "rows")
		s.start(top)
		for i := range int64(50) {
			s.write("rows", record{key: "k", text: fmt.Sprint(i), plain: true})
			s.write("in", record{key: "k", text: "?", timestamp: i, plain: true})
			time.Sleep(10 * time.Millisecond) // of the bubble
		}
		got := s.results()
		for i, e := range got {
			if seen, err := strconv.Atoi(e.text); err != nil || seen < i {
				t.Errorf("record %d has seen the row %q", i, e.text)
			}
		}
		if len(got) != 50 {
			t.Errorf("%d results, want 50", len(got))
		}
	})
}
