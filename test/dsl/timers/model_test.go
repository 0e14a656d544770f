// SPDX-License-Identifier: Apache-2.0

package timers

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/processor/testdriver"
)

// model returns the results of [obeying] for the records of one partition, from a map that it searches for each timer.
func model(records []record) (results []string, pending int) {
	type id struct{ name, key string }
	set, now := map[id]int64{}, int64(0)
	fire := func() {
		for len(set) > 0 {
			first := slices.MinFunc(slices.Collect(maps.Keys(set)), func(a, b id) int {
				return cmp.Or(cmp.Compare(set[a], set[b]), cmp.Compare(a.name, b.name), cmp.Compare(a.key, b.key))
			})
			at := set[first]
			if at > now {
				return
			}
			delete(set, first)
			results = append(results, fmt.Sprint(first.key, " fired ", first.name, " @", at))
			if next, by, ok := follower(first.name); ok {
				set[id{next, first.key}] = at + max(by, 1)
			}
		}
	}
	for _, r := range records {
		now = max(now, r.Timestamp)
		fire()
		switch verb, name, at := parse(r.Value); verb {
		case "set":
			set[id{name, r.Key}] = at
		case "cancel":
			delete(set, id{name, r.Key})
		case "get":
			at, ok := set[id{name, r.Key}]
			results = append(results, fmt.Sprint(r.Key, " has ", at, ok, " @", r.Timestamp))
		}
		fire()
	}
	return results, len(set)
}

func randomRecords(rnd *rand.Rand, n int) (records []record) {
	now := int64(100)
	for range n {
		now += rnd.Int64N(3) * rnd.Int64N(3)
		name := []string{"a", "ab", "twice", "back"}[rnd.IntN(4)]
		verb := []string{"set", "set", "set", "cancel", "get"}[rnd.IntN(5)]
		records = append(records, rec(fmt.Sprint(rnd.IntN(12)), now-rnd.Int64N(5), fmt.Sprint(verb, " ", name, " ", now-10+rnd.Int64N(60))))
	}
	return records
}

func TestTimersFireOnceAndInOrderThroughCrashes(t *testing.T) {
	crashsim.Trials(t, 20, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		records := randomRecords(rnd, 300)
		want, pending := model(records)
		run, d := crashsim.New(t, rnd, obeying(eventTime), cfg), testdriver.New(t, obeying(eventTime))
		for _, r := range records {
			run.Send(in, r)
			d.Pipe(in, r)
		}
		run.Settle()
		expect(t, run.Read(out), want...)
		expect(t, d.ReadAll(out), want...)
		if rows := run.Rows("p-timers"); rows != 2*pending {
			t.Errorf("%d timers have %d rows, want 2 each", pending, rows)
		}
	})
}

// There are far more timers than a task keeps in memory. Half of them have one time, and some are moved or cancelled.
func TestManyTimersThatFallDueAtOnceFireInChunks(t *testing.T) {
	const n, chunk = 10_000, 500
	for name, clock := range map[string]clock{"event time": eventTime, "wall clock": wallClock} {
		t.Run(name, func(t *testing.T) {
			rnd, due := testkit.Rand(t), map[string]int64{}
			run := crashsim.New(t, rnd, obeying(clock), crashsim.Config{Calm: true, Task: func(c *task.Config) { c.ChunkRows = chunk }})
			for i := range n + n/2 {
				key, at := fmt.Sprint(rnd.IntN(n)), 1000+rnd.Int64N(2)*(rnd.Int64N(1000)-500)
				if due[key] = at; i%10 == 0 {
					delete(due, key)
					run.Send(in, rec(key, 1, "cancel a"))
				} else {
					run.Send(in, rec(key, 1, fmt.Sprint("set a ", at)))
				}
				if i == n {
					run.Settle()
					run.Crash()
				}
			}
			run.Send(in, rec("k", 2000, "tick"))
			for i := range 3 * n / chunk { // each fires one chunk of wall-clock timers
				if run.Pass(2 * time.Second); i == 5 {
					run.Crash()
				}
			}
			var got []string
			for _, r := range run.Read(out) {
				got = append(got, r.Key)
			}
			want := slices.SortedFunc(maps.Keys(due), func(a, b string) int { return cmp.Or(cmp.Compare(due[a], due[b]), cmp.Compare(a, b)) })
			if !slices.Equal(got, want) {
				t.Errorf("%d timers have fired, want %d in the order of times and keys", len(got), len(want))
			}
			if run.Burst() > 2*chunk {
				t.Errorf("%d results without a chance to commit, want about %d", run.Burst(), chunk)
			}
		})
	}
}
