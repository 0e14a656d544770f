// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// connectors are what package connect has attached to a topology.
type connectors interface {
	prometheus.Collector
	// CreateTopics creates the topics of the sources where they are missing.
	CreateTopics(ctx context.Context, cluster kafkaio.Cluster) error
	// Run returns when ctx has ended and the connectors have stopped, or with the failure of their worker.
	Run(ctx context.Context, cluster kafkaio.Config, instance string, atLeastOnce bool, log *slog.Logger) error
}

// runConnectors runs them for as long as the application. The failure of their worker ends it.
func (a *App) runConnectors(cfg Config) {
	a.Beside(func(ctx context.Context) {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		a.running.Go(func() {
			select {
			case <-a.Done():
				stop()
			case <-ctx.Done():
			}
		})
		log := cmp.Or(cfg.Logger, slog.Default())
		if err := a.connectors.Run(ctx, cfg.link(), a.app.Instance(), cfg.Guarantee == AtLeastOnce, log); err != nil && ctx.Err() == nil {
			a.app.Fail(fmt.Errorf("connectors: %w", err))
		}
	})
}
