// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/plan"
)

// layoutTimeout bounds the wait for the topic with the layout, which describes the application's topics and stores. It
// does not apply to a write that publishLayout requires.
const layoutTimeout = 5 * time.Second

// checkRescale fails if a rescale (a change of the partition count) or a return to a savepoint is unfinished, if
// producers still use the old count, or if stored types have lost fields. It returns all topics of the cluster, and the
// stored layout, if any.
func (su *topicSetup) checkRescale(ctx context.Context) (map[string]kafkaio.Topic, *layout.Layout, error) {
	app := su.plan.App
	all, err := su.cluster.AllTopics(ctx)
	if err != nil {
		return nil, nil, err
	}
	if _, ok := all[plan.RescaleTopic(app)]; ok {
		return nil, nil, fmt.Errorf("a rescale of the application is not finished: \"millrace app rescale %s\" resumes it", app)
	}
	if err := layout.CheckRestored(app, all); err != nil {
		return nil, nil, err
	}
	brief, cancel := su.throttle.withTimeout(ctx, layoutTimeout)
	defer cancel()
	var was *layout.Layout
	err = layout.Load(brief, su.cluster, plan.LayoutTopic(app), all, &was)
	if su.layoutUnread = nil; err != nil && !errors.Is(err, layout.ErrDamaged) && ctx.Err() == nil {
		su.layoutUnread = err
		su.log.Warn("the application's layout was not read, and stays as it is: \"millrace app rescale\" needs it", "err", err)
	}
	if err != nil || was == nil {
		su.log.Debug("the cluster has no layout of the application", "err", err)
		return all, nil, cmp.Or(ctx.Err(), su.checkFields(ctx, nil, all))
	}
	for _, input := range was.Rescaled {
		stray, err := was.Stray(ctx, su.cluster, input, all[input])
		if err != nil {
			return nil, nil, err
		}
		if stray != "" {
			return nil, nil, fmt.Errorf("record %s is not in the partition that %s gives its key, where its state is: a producer has not noticed the rescale, or has another partitioner. "+
				"Restart or correct it; then \"millrace app rescale %s --partitions %d\" moves such records", stray, was.Partitioner, app, all[input].Partitions)
		}
	}
	return all, was, su.checkFields(ctx, was, all)
}

// publishLayout writes the application's layout to the cluster if it has changed. An application without internal
// topics writes none. Unless required is set, a failure is only logged.
func (su *topicSetup) publishLayout(ctx context.Context, required bool) error {
	was, known := su.layout, su.topics.Load()
	now := layout.Of(su.plan, known)
	now.Outputs = layout.OutputsOf(su.plan, su.cfg.Policies)
	if now.Fields = su.fields; was != nil {
		now.Past = was.Past
	}
	if !su.cfg.Rescalable || su.layoutUnread != nil || was == nil && len(now.Internals) == 0 || was != nil && now.Equal(was) {
		return nil
	}
	su.layout = now
	topic := plan.LayoutTopic(su.plan.App)
	write := func(ctx context.Context) error {
		if err := layout.Create(ctx, su.cluster, topic, su.cfg.Replication); err != nil {
			return err
		}
		return layout.Save(ctx, su.cluster, topic, now)
	}
	if required {
		if err := write(ctx); err != nil {
			return fmt.Errorf("the fields of the stored types cannot be recorded, so a later version could lose one unnoticed: create topic %s "+
				"with one partition and cleanup.policy=compact, and grant Read and Write on it: %w", topic, err)
		}
		return nil
	}
	brief, cancel := su.throttle.withTimeout(ctx, layoutTimeout)
	defer cancel()
	if err := write(brief); err != nil && ctx.Err() == nil {
		su.log.Warn("the application's layout was not written: \"millrace app rescale\" needs it", "topic", topic, "err", err)
	}
	return nil
}
