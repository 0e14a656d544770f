// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
)

// Run runs the flows until ctx ends. It then commits the records that it has copied, and returns nil. After a failure
// it logs the error and retries, even while a cluster is unreachable. It returns an error only if cfg is invalid, if
// both ends of a flow are the same cluster, or if a login or certificate is rejected before the flow has started.
//
// Several processes may run the same flow. The process that started last is active, and the others stand by.
func Run(ctx context.Context, cfg Config) error {
	all, err := cfg.resolve()
	if err != nil {
		return fmt.Errorf("mirror: %w", err)
	}
	var flows []*flow
	for _, s := range all {
		f, err := openFlow(s, cmp.Or(cfg.Logger, slog.Default()))
		if err != nil {
			return fmt.Errorf("mirror %s: %w", s, err)
		}
		defer f.close()
		flows = append(flows, f)
	}
	if cfg.Metrics != nil {
		if err := cfg.Metrics.Register(collector(flows)); err != nil {
			return fmt.Errorf("mirror: register metrics: %w", err)
		}
		defer cfg.Metrics.Unregister(collector(flows))
	}
	var parts []func(context.Context) error
	for _, f := range flows {
		parts = append(parts, f.run)
	}
	return runAll(ctx, parts...)
}

// runAll runs functions concurrently until ctx ends or one of them fails, and returns the first failure.
func runAll(ctx context.Context, parts ...func(context.Context) error) error {
	inner, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var (
		running sync.WaitGroup
		once    sync.Once
		first   error
	)
	for _, part := range parts {
		running.Go(func() {
			if err := part(inner); err != nil && !errors.Is(err, context.Canceled) {
				once.Do(func() { first = err })
				stop(err)
			}
		})
	}
	running.Wait()
	return first
}
