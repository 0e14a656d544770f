// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
)

// An instance that crashes and is started again keeps its place in the group (static
// membership): no other one takes its tasks, which stand still for as long as that goes on. So
// starts are counted that end early, one after the other, and after some the instance gives way.
const (
	earlyExit     = 15 * time.Second // a process that lives longer works
	maxEarlyExits = 4                // that are put up with
)

var startBackoff = backoff.Exponential{First: 15 * time.Second, Max: 2 * time.Minute}

// yieldIfCrashLooping leaves the tasks to other instances for a while if this one has ended early too often.
func (a *App) yieldIfCrashLooping(ctx context.Context) error {
	if a.dir.EarlyExits < maxEarlyExits || a.Instance() == "" {
		return nil
	}
	others, err := a.cluster.Yield(ctx, a.Instance())
	if err != nil || !others {
		a.log.Debug("the instance has ended early again and again, and has nobody to leave its tasks to", "err", err)
		return ctx.Err()
	}
	wait := startBackoff.Delay(a.dir.EarlyExits - maxEarlyExits + 1)
	a.log.Error("this instance has ended early again and again: others take its tasks, and it joins them after a wait",
		"starts", a.dir.EarlyExits, "wait", wait)
	return backoff.Sleep(ctx, wait)
}
