// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A task fetches the schemas of a batch from the schema registry before it processes the batch. While a registry is
// unavailable, only the tasks that need it wait, and they can still commit and move. A task may also find that it lacks
// a schema in the middle of a record, for example for a stored row. The worker's tasks then restart from their last
// commit.

// schemaRetry is the time between two requests to a registry that is unavailable.
const schemaRetry = 500 * time.Millisecond

// registries tracks the schema registries that the App uses.
type registries struct {
	detach   []func() // one per registry; set before the workers start
	failures atomic.Int64
}

// prepareSchemas checks and registers the schemas of the plan. It waits for a registry that is unavailable. The end
// of ctx also cancels later requests.
func (a *App) prepareSchemas(ctx context.Context) error {
	for _, r := range a.plan.Schemas.Registries() {
		detach, err := r.Attach(&schemabinding.User{Context: ctx, Log: a.log, Failures: &a.registries.failures})
		if err != nil {
			return err
		}
		a.registries.detach = append(a.registries.detach, detach)
	}
	return a.plan.Schemas.Prepare(ctx, func() error { return backoff.Sleep(ctx, schemaRetry) })
}

func (r *registries) close() {
	for _, detach := range r.detach {
		detach()
	}
}

// fetchSchemas fetches the schemas for the task's current batch of a topic. If that fails, it suspends the task for
// schemaRetry.
func (t *assignedTask) fetchSchemas(topic string) {
	a := t.app
	if len(a.registries.detach) > 0 && t.task.Held() == 0 && !t.sub.SchemasReady(cmp.Or(a.topics.Load().Backlogs[topic], topic), t.task.Inputs().Offered(topic)) {
		t.task.Hold(time.Now().Add(schemaRetry).UnixMilli())
	}
}

// retrySchemas repeats fetchSchemas for a suspended task once its wait is over.
func (t *assignedTask) retrySchemas(now int64) {
	if until := t.task.Held(); until == 0 || now < until {
		return
	}
	t.task.Hold(0)
	for p := range t.inputs() {
		t.fetchSchemas(p.Topic)
	}
}
