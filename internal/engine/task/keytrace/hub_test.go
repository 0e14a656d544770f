// SPDX-License-Identifier: Apache-2.0

package keytrace_test

import (
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine/task/keytrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

func copyAll(top *processor.Topology) { kstream.From(top, in).To(out) }

func TestPassagesThatNobodyTakesAreCounted(t *testing.T) {
	a := start(t, copyAll)
	trace := a.follow("ann")
	for i := range int64(800) {
		a.send("in", "ann", "x", i)
		a.send("in", "bob", "x", i)
	}
	if passages, skipped := trace.Take(); len(passages) != 500 || skipped != 300 || len(a.log) != 1600 {
		t.Errorf("%d passages, %d skipped and %d results, want 500, 300 and 1600", len(passages), skipped, len(a.log))
	}
	a.send("in", "ann", "x", 800)
	if passages, skipped := trace.Take(); len(passages) != 1 || skipped != 0 {
		t.Errorf("afterwards %d passages and %d skipped, want 1 and 0", len(passages), skipped)
	}
}

func TestResultsOfOtherKeysLeaveRoomForTheFollowedKey(t *testing.T) {
	a := start(t, func(top *processor.Topology) {
		kstream.From(top, in).FlatMap(func(key, _ string) iter.Seq2[string, string] {
			return func(yield func(string, string) bool) {
				for range 1000 {
					yield("other", "x")
				}
				yield(key, "last")
			}
		}).To(out)
	})
	trace := a.follow("ann")
	a.send("in", "ann", "x", 1)
	passages, _ := trace.Take()
	lines := linesOf(passages[0])
	if last := lines[len(lines)-1]; passages[0].Omitted != 900 || !strings.Contains(last, "ann=last") {
		t.Errorf("%d records are omitted and the last step is %s, want 900 and ann=last", passages[0].Omitted, last)
	}
}

func TestTheNumberOfTracesIsLimited(t *testing.T) {
	var hub keytrace.Hub
	var open []*keytrace.Trace
	for range keytrace.MaxTraces {
		trace, err := hub.Start([]string{"ann"}, time.Now)
		if err != nil {
			t.Fatal(err)
		}
		open = append(open, trace)
	}
	if _, err := hub.Start([]string{"ann"}, time.Now); !errors.Is(err, keytrace.ErrTooMany) {
		t.Errorf("one more gives %v, want ErrTooMany", err)
	}
	for _, trace := range open {
		trace.Close()
	}
	if hub.Open() != nil {
		t.Error("tasks still see traces after all are closed")
	}
}

// Traces start and end between random records, some of which make operators panic.
func TestTracesChangeNoResult(t *testing.T) {
	build := func(top *processor.Topology) {
		s := kstream.From(top, in).MapValues(func(v string) string { return v[:2] }).OnError(processor.Skip())
		s.JoinTable(ktable.From(top, "rows", other), concat).MapValues(func(v string) string { return v[4:] }).OnError(processor.DeadLetter("letters")).To(out)
		s.GroupBy("by-value", byValue).Windowed(window.Hopping(20*ms, 10*ms).Grace(0)).Emit(window.OnClose).Count("n").To(topic.Of[window.Key[string], int64]("counts"))
	}
	plain, traced, rnd := start(t, build), start(t, build), testkit.Rand(t)
	trace, shown := traced.follow("k0"), 0
	for i := range int64(2000) {
		name, key, value, at := []string{"in", "in", "other"}[rnd.IntN(3)], fmt.Sprint("k", rnd.IntN(4)), "k0k1"[rnd.IntN(4):], i+rnd.Int64N(30)
		plain.send(name, key, value, at)
		traced.send(name, key, value, at)
		if rnd.IntN(50) == 0 {
			passages, _ := trace.Take()
			shown += len(passages)
			trace.Close()
			trace = traced.follow(fmt.Sprint("k", rnd.IntN(4)))
		}
	}
	if diff := cmp.Diff(plain.log, traced.log); diff != "" || shown == 0 {
		t.Errorf("%d passages; results (-without +with a trace):\n%s", shown, diff)
	}
}
