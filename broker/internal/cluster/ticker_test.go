// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/broker/internal/beat"
	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/quorum"
)

func TestANodeRestsOnlyWhileItIsCalm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := &quorum.Config{Control: control.Config{SessionTimeout: 10 * beat.Period}}
		ticker := newTicker(cfg)
		next := func(events ...bool) time.Duration {
			start := time.Now()
			for _, calm := range events {
				ticker.set(calm)
				<-time.After(1)
			}
			at := <-ticker.C
			ticker.fired = true
			return at.Sub(start)
		}
		next()
		if got := next(false, false, true); got != cfg.Tick() {
			t.Errorf("events have moved the tick to %v", got)
		}
		if want := beat.Until(beat.Period); next(true, true) != want || next(true) != beat.Period {
			t.Error("a calm node does not tick with the beat")
		}
		if got := next(true, false); got > cfg.Tick() {
			t.Errorf("a node that is calm no more rests for %v", got)
		}
	})
}
