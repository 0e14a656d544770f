// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
)

// throttleMemory is for how long after a throttle time the application counts as throttled.
const throttleMemory = 30 * time.Second

// throttle knows whether a quota of the cluster slows the application down.
type throttle struct {
	until atomic.Int64 // ns since the Unix epoch
}

func (t *throttle) note(log *slog.Logger, d time.Duration) {
	if now := time.Now(); t.until.Swap(now.Add(d+throttleMemory).UnixNano()) < now.UnixNano() {
		log.Info("a quota of the cluster slows the application down", "throttle", d)
	}
}

func (t *throttle) active() bool { return time.Now().UnixNano() < t.until.Load() }

// withTimeout is like [context.WithTimeout], but while the application is throttled the context goes on, for
// some minutes at most.
func (t *throttle) withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	latest := time.Now().Add(5 * time.Minute)
	var wg sync.WaitGroup
	wg.Go(func() {
		for backoff.Sleep(ctx, d) == nil {
			if !t.active() || time.Now().After(latest) {
				cancel(context.DeadlineExceeded)
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		wg.Wait()
	}
}
