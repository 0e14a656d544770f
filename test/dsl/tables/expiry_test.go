// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/state/pebble"
	"github.com/millrace/millrace/window"
)

func concat(a, b string) string { return a + b }

// naiveExpiry returns the rows of the topic "r" that have not expired, and what the records of "l" have met. With adds
// a row is all of its values, else the last one.
func naiveExpiry(all []input, life int64, adds bool) (kept rows, met []change) {
	kept = rows{}
	times, now := map[string]int64{}, int64(0)
	for _, in := range all {
		now = max(now, in.Timestamp)
		maps.DeleteFunc(kept, func(key, _ string) bool { return times[key]+life <= now })
		switch old := row(kept, in.Key); {
		case !in.Value.OK && (adds || in.topic == "l"):
		case in.topic == "l":
			met = append(met, change{Key: in.Key, Value: opt.Some(mixed(in.Value, old)), Timestamp: in.Timestamp})
		case !in.Value.OK:
			delete(kept, in.Key)
		case !old.OK:
			kept[in.Key], times[in.Key] = in.Value.Value, in.Timestamp
		case adds:
			kept[in.Key], times[in.Key] = old.Value+in.Value.Value, max(times[in.Key], in.Timestamp)
		default:
			kept[in.Key], times[in.Key] = in.Value.Value, max(times[in.Key], in.Timestamp)
		}
	}
	return kept, met
}

func TestRowsExpire(t *testing.T) {
	crashsim.Trials(t, 60, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		top, life, adds := processor.NewTopology("app"), 5+rnd.Int64N(60), rnd.IntN(2) == 0
		r := relation{want: func(all []input) rows { kept, _ := naiveExpiry(all, life, adds); return kept }}
		if adds {
			emit := []window.EmitMode{window.OnUpdate, window.OnCommit}[rnd.IntN(2)]
			r.table = kstream.From(top, named("r")).GroupByKey().Reduce("rows", concat, ktable.Expire(ms(life)), ktable.Emit(emit))
		} else {
			r.table = ktable.FromWith(top, "rows", named("r"), ktable.Expire(ms(life)))
		}
		r.To(named("out"))
		groups := grouped("groups", r)
		groups.To(named("groups"))
		kstream.From(top, named("l")).LeftJoinTable(r.table, left).To(named("met"))

		run, all := crashsim.New(t, rnd, top, cfg), randomInput(rnd, 120, "l", "r", "r")
		last := slices.MaxFunc(all, func(a, b input) int { return int(a.Timestamp - b.Timestamp) })
		all = append(all, input{"l", change{Key: "a", Value: opt.Some("a0"), Timestamp: last.Timestamp + 1}})
		send(run, all[:60])
		run.Pass(time.Second)
		send(run, all[60:])
		kept, met := naiveExpiry(all, life, adds)
		same(t, "rows", kept, compacted(run.Read(withNulls("out"))))
		same(t, "rows in the changelog", len(kept), run.Rows("rows"))
		same(t, "groups", groups.want(all), compacted(run.Read(withNulls("groups"))))
		same(t, "joined records", met, run.Read(withNulls("met")))

		run.Crash()
		run.Idle(time.Second)
		same(t, "rows after a pause", rows{}, compacted(run.Read(withNulls("out"))))
		same(t, "rows and timers in the changelogs", 0, run.Rows("rows")+run.Rows("rows-expiry"))
	})
}

func TestADeletionAtACommitHasTheTimeOfTheExpiry(t *testing.T) {
	top := processor.NewTopology("app")
	kstream.From(top, named("in")).GroupByKey().Reduce("rows", concat, ktable.Expire(ms(10)), ktable.Emit(window.OnCommit)).To(named("out"))
	run := crashsim.New(t, testkit.Rand(t), top, crashsim.Config{})
	put := change{Key: "a", Value: opt.Some("v"), Timestamp: 100}
	send(run, []input{{"in", put}})
	run.Idle(time.Second)
	same(t, "changes", []change{put, {Key: "a", Timestamp: 110}}, run.Read(withNulls("out")))
}

// There are more rows than timers are kept in memory.
func TestRowsThatAreOlderThanTheOptionExpire(t *testing.T) {
	const n = 100_000
	cfg := processor.Config{Stores: pebble.At(t.TempDir())}
	t.Cleanup(func() { cfg.Stores.Close() })
	start := func(t *testing.T, options ...ktable.OptionFor[string]) *testdriver.Driver {
		top := processor.NewTopology("app")
		ktable.FromWith(top, "rows", named("in"), options...)
		return testdriver.New(t, top, cfg)
	}
	t.Run("before", func(t *testing.T) {
		d := start(t)
		for i := range int64(n) {
			d.Pipe(withNulls("in"), change{Key: fmt.Sprint(i), Value: opt.Some("v"), Timestamp: i})
		}
		d.Commit()
	})
	d := start(t, ktable.Expire(ms(10)))
	for range 60 {
		d.AdvanceWallClock(time.Second)
	}
	d.Pipe(withNulls("in"), change{Key: "new", Value: opt.Some("v"), Timestamp: n})
	same(t, "rows", 10, len(d.All(state.KeyValue[string, string]("rows"))))
}

// Before the pass over the rows has ended, each change that is older than its row adds a timer. Those of a key that never expires must not pile up.
func TestAKeyKeepsOneTimer(t *testing.T) {
	top := processor.NewTopology("app")
	ktable.FromWith(top, "rows", named("in"), ktable.Expire(ms(20)))
	run := crashsim.New(t, testkit.Rand(t), top, crashsim.Config{})
	for _, at := range []int64{110, 107, 104, 101} {
		send(run, []input{{"in", change{Key: "a", Value: opt.Some("v"), Timestamp: at}}})
	}
	for at := range int64(50) {
		send(run, []input{{"in", change{Key: "a", Value: opt.Some("v"), Timestamp: 111 + at}}})
	}
	same(t, "rows of timers", 2, run.Rows("rows-expiry"))
}

func TestARowExpiresByItsHighestTimestamp(t *testing.T) {
	top := processor.NewTopology("app")
	ktable.FromWith(top, "rows", named("in"), ktable.Expire(ms(20)))
	d := testdriver.New(t, top, processor.Config{})
	d.AdvanceWallClock(time.Second) // the pass over the rows ends
	for _, c := range []change{{Key: "a", Timestamp: 110}, {Key: "a", Timestamp: 100}, {Key: "b", Timestamp: 120}} {
		c.Value = opt.Some("v")
		d.Pipe(withNulls("in"), c)
	}
	same(t, "rows", 2, len(d.All(state.KeyValue[string, string]("rows"))))
	d.Pipe(withNulls("in"), change{Key: "b", Value: opt.Some("v"), Timestamp: 130})
	same(t, "rows", 1, len(d.All(state.KeyValue[string, string]("rows"))))
}
