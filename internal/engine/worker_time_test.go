// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
)

func TestAPunctuationThatARecordSchedulesRunsWithoutACommit(t *testing.T) {
	var fired atomic.Int32
	g := plan.NewGraph("app")
	var n *plan.Node
	n = g.Add(operator("remind", func(env plan.Env, _ entry) entry {
		return func(rec) error {
			env.Schedule(n, plan.Schedule{Wall: true, Every: 5, Start: plan.NoTime}, func(int64) error {
				fired.Add(1)
				return nil
			})
			return nil
		}
	}), g.Add(source("in")))
	c := cluster(1)
	fill(c, 1)
	app(t, c, build(t, g), func(cfg *engine.Config) { cfg.CommitInterval = time.Hour })
	until(t, "three punctuations", func() bool { return fired.Load() >= 3 })
}
