// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

func TestALayoutIsReplacedIfItIsDamagedButNotIfItIsUnread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, layout := cluster(1), kafkaio.Partition{Topic: plan.LayoutTopic("app")}
		written := func() int {
			before := len(c.Records(layout))
			a := app(t, c, counting(t, "n"), func(cfg *engine.Config) { cfg.Rescalable = true })
			waitFor(t, "the start", func() bool { return a.State() == engine.Running })
			if err := closeApp(a); err != nil {
				t.Fatal(err)
			}
			return len(c.Records(layout)) - before
		}
		c.Create(layout.Topic, 1, nil)
		c.Append(layout.Topic, 0, plan.Raw{Key: []byte("k"), Value: []byte("no layout")})
		if n := written(); n != 1 {
			t.Errorf("%d layouts were written behind a damaged one, want 1", n)
		}
		c.Fault(func(step string, p kafkaio.Partition) error {
			if step == "read" && p == layout {
				return errors.New("no answer")
			}
			return nil
		})
		if n := written(); n != 0 {
			t.Errorf("%d layouts were written over one that was not read", n)
		}
	})
}
