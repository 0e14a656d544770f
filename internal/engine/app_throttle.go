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

// throttleMemory is how long the application still counts as throttled after a broker's throttle time has passed.
const throttleMemory = 30 * time.Second

// throttle tracks whether a quota of the cluster is slowing the application down.
type throttle struct {
	until atomic.Int64 // ns since the Unix epoch
}

func (t *throttle) note(log *slog.Logger, d time.Duration) {
	if now := time.Now(); t.until.Swap(now.Add(d+throttleMemory).UnixNano()) < now.UnixNano() {
		log.Info("a quota of the cluster slows the application down", "throttle", d)
	}
}

func (t *throttle) active() bool { return time.Now().UnixNano() < t.until.Load() }

// withTimeout is like [context.WithTimeout], but extends the timeout while the application is throttled, by up to five
// minutes.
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
