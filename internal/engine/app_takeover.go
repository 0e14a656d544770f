// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"

	"github.com/millrace/millrace/internal/engine/takeover"
)

// takeOver migrates the application from Kafka Streams, if that ran it before, and returns when the migration is
// complete.
func (a *App) takeOver(ctx context.Context) error {
	c, ok := a.cluster.(takeover.Cluster)
	if !ok { // an in-memory cluster has no other clients
		return nil
	}
	return takeover.Run(ctx, takeover.Config{
		Cluster: c, Plan: a.plan, Without: a.cfg.TakeOverWithout, Policies: a.cfg.Policies, Replication: a.cfg.Replication,
		Session: a.cfg.SessionTimeout, Readers: a.cfg.Restorers, Log: a.log, Meter: &a.fromJava,
	})
}
