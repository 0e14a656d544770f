// SPDX-License-Identifier: Apache-2.0

package windows

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// keysWithResults pipes two records of the key a at 1 ms after a midnight, then two of b at 1 ms before it.
// It returns the number of keys that define has reported.
func keysWithResults(t *testing.T, define func(in *kstream.KStream[string, string], report func(key string))) int {
	t.Helper()
	const midnight = 86_400_000
	top, in, keys := processor.NewTopology("grace"), topic.Of[string, string]("in"), map[string]bool{}
	define(kstream.From(top, in), func(key string) { keys[key] = true })
	d := testdriver.New(t, top)
	d.Pipe(in, processor.Record[string, string]{Key: "a", Value: "left", Timestamp: midnight + 1})
	d.Pipe(in, processor.Record[string, string]{Key: "a", Value: "right", Timestamp: midnight + 1})
	d.Pipe(in, processor.Record[string, string]{Key: "b", Value: "left", Timestamp: midnight - 1})
	d.Pipe(in, processor.Record[string, string]{Key: "b", Value: "right", Timestamp: midnight - 1})
	d.Finish()
	return len(keys)
}

func TestTheGracePeriodIsTwoSecondsUnlessGiven(t *testing.T) {
	type (
		stream = *kstream.KStream[string, string]
		define = func(stream, func(string))
	)
	timed := func(spec window.TimeSpec, options ...ktable.OptionFor[int64]) define {
		return func(in stream, report func(string)) {
			kstream.FromTable(in.GroupByKey().Windowed(spec).Emit(window.OnClose).Count("n", options...)).
				Foreach(func(r processor.Record[window.Key[string], opt.V[int64]]) { report(r.Key.Key) })
		}
	}
	sessions := func(spec window.SessionSpec, options ...ktable.OptionFor[int64]) define {
		return func(in stream, report func(string)) {
			kstream.FromTable(in.GroupByKey().Sessions(spec).Emit(window.OnClose).Count("n", options...)).
				Foreach(func(r processor.Record[window.SessionKey[string], opt.V[int64]]) { report(r.Key.Key) })
		}
	}
	join := func(spec window.JoinSpec) define {
		return func(in stream, report func(string)) {
			side := func(name string) stream { return in.Filter(func(_, v string) bool { return v == name }) }
			side("left").Join("j", side("right"), spec, func(l, _ string) string { return l }).
				Foreach(func(r processor.Record[string, string]) { report(r.Key) })
		}
	}
	minute, hops, slides := window.Tumbling(time.Minute), window.Hopping(time.Minute, time.Minute), window.Sliding(ms(1))
	days, session, within := window.Days(time.UTC), window.Session(ms(1)), window.Within(0)
	for _, spec := range []interface{ GraceMs() int64 }{
		windowspec.Time(minute), windowspec.Time(hops), windowspec.Time(slides), windowspec.Time(days),
		windowspec.Time(window.Weeks(time.UTC, time.Monday)), windowspec.Time(window.Months(time.UTC)),
		windowspec.Session(session), windowspec.Join(within),
	} {
		if got := spec.GraceMs(); got != 2000 {
			t.Errorf("GraceMs of %+v = %d, want 2000", spec, got)
		}
	}
	for name, tt := range map[string]struct{ usual, zero define }{
		"tumbling": {timed(minute), timed(minute.Grace(0))},
		"hopping":  {timed(hops), timed(hops.Grace(0))},
		"sliding":  {timed(slides), timed(slides.Grace(0))},
		"days":     {timed(days), timed(days.Grace(0))},
		"sessions": {sessions(session), sessions(session.Grace(0))},
		"join":     {join(within), join(within.Grace(0))},

		"a retention of the size": {timed(minute, ktable.Retention(time.Minute)), timed(minute.Grace(0), ktable.Retention(time.Minute))},
		"a retention of the gap":  {sessions(session, ktable.Retention(ms(1))), sessions(session.Grace(0), ktable.Retention(ms(1)))},
	} {
		t.Run(name, func(t *testing.T) {
			if got := keysWithResults(t, tt.usual); got != 2 {
				t.Errorf("%d keys have results by default, want 2", got)
			}
			if got := keysWithResults(t, tt.zero); got != 1 {
				t.Errorf("%d keys have results with Grace(0), want 1", got)
			}
		})
	}
}
