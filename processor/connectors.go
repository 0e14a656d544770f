// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// connectors are the sources and sinks that package connect has attached to a topology.
type connectors interface {
	prometheus.Collector
	// CreateTopics creates the missing topics of the sources.
	CreateTopics(ctx context.Context, cluster kafkaio.Cluster) error
	// Run runs the connectors. It returns when ctx has ended and they have stopped, or when running them fails.
	Run(ctx context.Context, cluster kafkaio.Config, instance string, atLeastOnce bool, log *slog.Logger) error
	// AwaitSources waits until every source that ends by itself has delivered all its input, on whichever instance it
	// runs. It may be called before Run. It returns the error of a failed task.
	AwaitSources(ctx context.Context) error
	// FlushSinks waits until the sinks have written all records that their topics hold now. It may be called before
	// Run. It returns the error of a failed task.
	FlushSinks(ctx context.Context) error
}

// runConnectors runs the connectors as long as the application runs. If their Run fails, the application fails.
func (a *App) runConnectors(cfg Config) {
	instance.Of(a).Go(func(ctx context.Context) {
		ctx, stop := a.whileRunning(ctx)
		defer stop()
		log := cmp.Or(cfg.Logger, slog.Default())
		if err := a.connectors.Run(ctx, cfg.kafka(), a.engine.Instance(), cfg.Guarantee == AtLeastOnce, log); err != nil && ctx.Err() == nil {
			a.engine.Fail(fmt.Errorf("connectors: %w", err))
		}
	})
}

// whileRunning returns a context that also ends when the App is done. The caller must call stop.
func (a *App) whileRunning(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-a.Done():
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel()
		watching.Wait()
	}
}
