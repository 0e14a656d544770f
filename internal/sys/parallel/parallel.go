// SPDX-License-Identifier: Apache-2.0

// Package parallel runs many calls with bounded concurrency, for work that mostly waits for the disk or the network.
package parallel

import (
	"context"
	"sync"
	"sync/atomic"
)

// Each calls fn for 0 to n-1 on at most atOnce goroutines, including the caller's, and waits for all calls.
func Each(n, atOnce int, fn func(i int)) {
	var next atomic.Int64
	work := func() {
		for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
			fn(i - 1)
		}
	}
	var wg sync.WaitGroup
	for range min(n, atOnce) - 1 {
		wg.Go(work)
	}
	work()
	wg.Wait()
}

// UntilError is [Each] for calls that may fail. The first error cancels the running calls, prevents further ones, and
// is returned.
func UntilError(ctx context.Context, n, atOnce int, fn func(ctx context.Context, i int) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	Each(n, atOnce, func(i int) {
		if ctx.Err() != nil {
			return
		}
		if err := fn(ctx, i); err != nil {
			fail(err)
		}
	})
	return context.Cause(ctx)
}
