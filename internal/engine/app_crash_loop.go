// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
)

// With static membership, an instance in a crash loop keeps its place in the group. No other instance takes its tasks,
// so they make no progress. The data directory therefore counts consecutive early exits, and after a few of them the
// instance yields its tasks.
const (
	earlyExit     = 15 * time.Second // a process that lives longer counts as healthy
	maxEarlyExits = 4                // before the instance yields
)

var startBackoff = backoff.Exponential{First: 15 * time.Second, Max: 2 * time.Minute}

// yieldIfCrashLooping leaves the tasks to other instances for a while if this one has exited early too often.
func (a *App) yieldIfCrashLooping(ctx context.Context) error {
	if a.dir.EarlyExits < maxEarlyExits || a.Instance() == "" {
		return nil
	}
	others, err := a.cluster.Yield(ctx, a.Instance())
	if err != nil || !others {
		a.log.Debug("the instance has exited early several times in a row, but no other instance can take its tasks", "err", err)
		return ctx.Err()
	}
	wait := startBackoff.Delay(a.dir.EarlyExits - maxEarlyExits + 1)
	a.log.Error("this instance has exited early several times in a row: other instances take its tasks, and it rejoins after a wait",
		"starts", a.dir.EarlyExits, "wait", wait)
	return backoff.Sleep(ctx, wait)
}
