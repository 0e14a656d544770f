// SPDX-License-Identifier: Apache-2.0

package task_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/plan"
)

func TestManyPunctuationsRunByTimeAndAgeUnlessCancelled(t *testing.T) {
	const timers, end = 100_000, 1000
	type timer struct{ due, number int64 }
	var want, got []timer
	rnd, g := rand.New(rand.NewPCG(1, 1)), plan.NewGraph("app")
	var n *plan.Node
	n = g.Add(operator("timers", func(env plan.Env, next entry) entry {
		cancels := make([]func(), timers)
		for i := range cancels {
			x := timer{1 + rnd.Int64N(end), int64(i)}
			cancels[i] = env.Schedule(n, plan.Schedule{Start: x.due, Every: end}, func(int64) error {
				got = append(got, x)
				cancels[i]()
				return nil
			})
			if i%3 > 0 {
				want = append(want, x)
			}
		}
		for i := 0; i < timers; i += 3 {
			cancels[i]()
			cancels[i]() // does nothing
		}
		return next
	}), g.Add(source("in")))
	batch := raws("a", "b", "c")
	batch[0].Timestamp, batch[1].Timestamp, batch[2].Timestamp = end/2, end, 10*end
	if err := newTask(t, build(t, g), &outputs{}).Process("in", batch); err != nil {
		t.Fatal(err)
	}
	slices.SortStableFunc(want, func(a, b timer) int { return int(a.due - b.due) })
	if !slices.Equal(got, want) {
		t.Errorf("%d have run, want %d in order", len(got), len(want))
	}
}
