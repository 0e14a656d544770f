// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/engine/task/tasktest"
	"github.com/millrace/millrace/internal/plan"
)

// A step that takes long for each record does not keep its task from committing.
func TestSlowStepsCommitInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(1)
		fill(c, 600)
		g := plan.NewGraph("app")
		slow := operator("ask", func(_ plan.Env, next entry) entry {
			return func(r rec) error {
				time.Sleep(time.Second)
				return next(r)
			}
		})
		g.Add(sink("out", false), g.Add(slow, g.Add(source("in"))))
		a := app(t, c, build(t, g), func(cfg *engine.Config) { cfg.CommitInterval = 5 * time.Second })
		time.Sleep(time.Minute)
		if at := c.Committed("app", kafkaio.Partition{Topic: "in"}); at < 40 {
			t.Errorf("after a minute, offset %d is committed", at)
		}
		c.Kill(true)
		_ = closeApp(a)
	})
}

// A task with two inputs decodes records for their time before it counts them as processed.
func TestABatchThatCannotBeDecodedDoesNotHoldItsInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkaiotest.New("cluster-1")
		for _, topic := range []string{"a", "b", "out"} {
			c.Create(topic, 1, nil)
		}
		timed := source("a")
		input := timed.Input
		timed.Extracts, timed.Input = true, func(env plan.Env, outs []any) (plan.Input, error) {
			in, err := input(env, outs)
			return plan.Input{Run: in.Run, Decode: func(r *plan.Raw, before plan.PartitionTime) (int64, error) {
				if string(r.Value) == "garbage" {
					return 0, errors.New("no time")
				}
				return in.Decode(r, before)
			}}, err
		}
		g := plan.NewGraph("app")
		g.Add(sink("out", false), g.Add(operator("merge", tasktest.PassOn), g.Add(timed), g.Add(source("b"))))
		app(t, c, build(t, g), func(cfg *engine.Config) { cfg.QueueBytes, cfg.Policies[plan.Decoding].Action = 100, plan.Skip })
		for i, value := range []string{"garbage", "garbage", "garbage", "good"} {
			for range 20 {
				c.Append("a", 0, plan.Raw{Key: []byte("k"), Value: []byte(value), Timestamp: 1})
			}
			until(t, "the commit of "+value, func() bool { return c.Committed("app", kafkaio.Partition{Topic: "a"}) == int64(20*(i+1)) })
		}
		if n := len(c.Records(kafkaio.Partition{Topic: "out"})); n != 20 {
			t.Errorf("%d records are written, want the 20 good ones", n)
		}
	})
}
