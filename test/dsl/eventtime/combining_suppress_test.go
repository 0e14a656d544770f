// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// variedHeaders returns none, one or two headers that identify a text.
func variedHeaders(_, text string, _ processor.Headers) processor.Headers {
	switch n := hash(text) % 16; {
	case n < 5:
		return nil
	case n == 5: // too large to be combined
		return processor.Headers{{Key: text, Value: make([]byte, 2000)}}
	case n == 6:
		return processor.Headers{{Key: "mr.p", Value: []byte(text)}, {Key: "null"}}
	default:
		return processor.Headers{{Key: "text", Value: []byte(text)}}
	}
}

// talliedAndSuppressed is like tallied, with Suppress. The texts of the results show their headers.
func talliedAndSuppressed(s *step, in stream) stream {
	spec := window.Tumbling(length)
	if s.op == suppressedHopping {
		spec = window.Hopping(length, 6*time.Millisecond)
	}
	rows := in.MapHeaders(variedHeaders).GroupBy(s.name, func(_, text string) string { return keyOf(text) }).
		Windowed(spec.Grace(wait)).Aggregate(s.name, tallying).Suppress(s.name+"-held", ktable.UntilWindowCloses())
	return kstream.FromTable(rows).MapValuesWithHeaders(func(_ window.Key[string], row opt.V[tally], headers processor.Headers) string {
		text := fmt.Sprint(row.Value)
		for _, h := range headers {
			text += fmt.Sprintf(" %s:%.20q:%t", h.Key, h.Value, h.Value == nil)
		}
		return text
	}).SelectKey(func(k window.Key[string], _ string) string { return fmt.Sprint(k.Key, "/", k.Start) }).Repartition(s.name + "-closed")
}

func TestCombiningBeforeSuppressChangesNoResult(t *testing.T) {
	compareWithDriver(t, 60, suppressedTumbling, suppressedHopping)
}

func updates(w timeWindowed) tallies { return combinable(w.Emit(window.OnUpdate)) }

func heldBy(until ktable.Suppression) func(timeWindowed) tallies {
	return func(w timeWindowed) tallies { return updates(w).Suppress("held", until) }
}

func heldUntilClose(w timeWindowed) tallies { return heldBy(ktable.UntilWindowCloses())(w) }

func TestRecordsAreCombinedBeforeSuppressOnlyIfNobodyCanTell(t *testing.T) {
	untilClose := ktable.UntilWindowCloses()
	expectWritten(t, map[string]combiningCase{
		"until the close":  {heldUntilClose, 2},
		"a limit of rows":  {heldBy(untilClose.MaxRecords(10)), 2},
		"a limit of bytes": {heldBy(untilClose.MaxBytes(1000)), 101},
		"a time limit":     {heldBy(ktable.UntilTimeLimit(time.Minute)), 101},
		"late records":     {func(w timeWindowed) tallies { return heldUntilClose(w.Late(func(stream) {})) }, 101},
		"a lookup":         {func(w timeWindowed) tallies { return lookedUp(heldUntilClose(w)) }, 101},
		"on commit":        {func(w timeWindowed) tallies { return combinable(w.Emit(window.OnCommit)).Suppress("held", untilClose) }, 101},
		"another child": {func(w timeWindowed) tallies {
			rows := updates(w)
			held := rows.Suppress("held", untilClose)
			countsOf(rows)
			return held
		}, 101},
		"an operator in between": {func(w timeWindowed) tallies {
			return updates(w).MapValues(func(t tally) tally { return t }).Suppress("held", untilClose)
		}, 101},
	})
}

// byText groups orders by the first letter of their texts, and gives each a header with its text.
func byText(top *processor.Topology) timeWindowed {
	return ordersOf(top).
		MapHeaders(func(_, text string, h processor.Headers) processor.Headers { return h.With(text, nil) }).
		GroupBy("all", func(_, text string) string { return text[:1] }).Windowed(window.Tumbling(time.Minute).Grace(0))
}

// Partition 0 has the last record of all, but partition 1 has the last one of the key "a".
func TestSuppressEmitsTheHeadersOfTheLastRecordOfAllPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top := newSite(t, 2, "orders"), processor.NewTopology("app")
		for _, r := range []record{
			into(0, 1, "b1"), into(0, 2, "a1"), into(0, 3, "a2"), into(1, 4, "b2"), into(1, 5, "a3"), into(0, 6, "b3"),
			into(0, minute, "z"), into(1, minute, "z"),
		} {
			s.write("orders", r)
		}
		kstream.FromTable(heldUntilClose(byText(top))).
			MapValuesWithHeaders(func(_ window.Key[string], row opt.V[tally], h processor.Headers) string {
				return fmt.Sprint(row.Value.Count, h)
			}).
			SelectKey(func(k window.Key[string], _ string) string { return k.Key }).To(results)
		before := merges.Load()
		s.start(top)
		if got, want := strings.Join(sorted(s.results()), " "), "a=3 [{a3 []}]@5 b=3 [{b3 []}]@6"; got != want {
			t.Errorf("the results are %s, want %s", got, want)
		}
		if merges.Load() == before {
			t.Error("no records were combined")
		}
	})
}

// The partial aggregates arrive in the order c, b, a.
func TestTheWindowsOfOneCloseLeaveSuppressInTheOrderOfTheirKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top := newSite(t, 1, "orders"), processor.NewTopology("app")
		for ms, text := range []string{"b", "a", "c", "c", "b", "b", "a", "a", "a"} {
			s.write("orders", at(int64(ms), text, 0))
		}
		s.write("orders", at(minute, "z", 0))
		countsOf(heldUntilClose(byText(top))).To(results)
		s.start(top)
		expect(t, s.results(), "k=4@8", "k=3@5", "k=2@3")
	})
}

func TestCombinedRecordsFillTheBufferOfSuppressBeforeTheSameClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top := newSite(t, 1, "orders"), processor.NewTopology("app")
		countsOf(heldBy(ktable.UntilWindowCloses().MaxRecords(2))(byText(top))).To(results)
		s.start(top)
		s.feed("orders", at(1, "a", 0), at(2, "b", 0), at(minute, "a", 0))
		for _, r := range []record{at(minute+1, "b", 0), at(minute+2, "c", 0), at(2*minute, "a", 0)} {
			s.write("orders", r)
		}
		expect(t, s.results(), "k=1@1", "k=1@2")
		app := s.apps[0]
		s.apps = nil
		if err := app.Close(context.Background()); !errors.Is(err, ktable.ErrBufferFull) {
			t.Errorf("the application ends with %v, want %v", err, ktable.ErrBufferFull)
		}
	})
}

func TestCombiningContinuesTheWindowsThatSuppressHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, "orders")
		s.backlog(10)
		s.start(topologyOf(heldBy(ktable.UntilWindowCloses().MaxBytes(1000)))) // does not combine
		expect(t, s.results())
		s.stop()
		s.backlog(20)
		s.write("orders", at(minute, "a", 0))
		s.start(topologyOf(heldUntilClose))
		expect(t, s.results(), "k=30@19")
	})
}
