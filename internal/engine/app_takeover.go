// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"

	"github.com/millrace/millrace/internal/engine/takeover"
)

// takeOver migrates an application that has run on Kafka Streams so far, and returns when the migration is complete.
func (a *App) takeOver(ctx context.Context) error {
	c, ok := a.cluster.(takeover.Cluster)
	if !ok { // the in-memory cluster of tests, which Kafka Streams cannot have used
		return nil
	}
	return takeover.Run(ctx, takeover.Config{
		Cluster: c, Plan: a.plan, Without: a.cfg.TakeOverWithout, Policies: a.cfg.Policies, Replication: a.cfg.Replication,
		Session: a.cfg.SessionTimeout, Readers: a.cfg.Restorers, Log: a.log, Meter: &a.fromJava,
	})
}
