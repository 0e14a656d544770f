// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
)

func TestAPausedInstanceProcessesNothingAndKeepsItsTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ticks := cluster(4), new(atomic.Int64)
		g := plan.NewGraph("app")
		in := g.Add(source("in"))
		var n *plan.Node
		n = g.Add(operator("count", func(env plan.Env, next entry) entry {
			env.Schedule(n, plan.Schedule{Wall: true, Every: 1000, Start: plan.NoTime}, func(int64) error { ticks.Add(1); return nil })
			return count("n")(env, next)
		}, g.AddStore(countStore("n"))), in)
		g.Add(sink("out", false), n)
		a := app(t, c, build(t, g), func(cfg *engine.Config) { cfg.Workers = 1 })
		fill(c, 100)
		time.Sleep(time.Second)
		a.Pause()
		time.Sleep(time.Second)
		want, ticked := fill(c, 400), ticks.Load()
		time.Sleep(time.Hour)
		if p := a.Progress(); p.Records != 100 || p.State != engine.Running || ticks.Load() != ticked || !a.Paused() {
			t.Errorf("an hour into the pause: %d records processed, %v, %d ticks; want 100, running, %d", p.Records, p.State, ticks.Load(), ticked)
		}
		a.Resume()
		time.Sleep(2 * time.Second)
		committed(t, c)
		for k := range want {
			want[k] += 10
		}
		if diff := cmp.Diff(want, folded(c, "app-n-changelog")); diff != "" {
			t.Errorf("changelog (-want +got):\n%s", diff)
		}
		if ticks.Load() == ticked {
			t.Error("timers have not begun again")
		}
	})
}
