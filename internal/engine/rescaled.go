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

// layoutTimeout bounds how long a start waits for the topic of the layout, unless it must record fields there.
const layoutTimeout = 5 * time.Second

// checkRescale fails if a rescale is not finished, producers have not followed it, or stored types have lost fields. It
// returns the topics of the cluster, and the layout that is there, if any.
func (a *App) checkRescale(ctx context.Context) (map[string]kafkaio.Topic, *layout.Layout, error) {
	app := a.plan.App
	all, err := a.cluster.AllTopics(ctx)
	if err != nil {
		return nil, nil, err
	}
	if _, ok := all[plan.RescaleTopic(app)]; ok {
		return nil, nil, fmt.Errorf("a rescale of the application is not finished: \"millrace app rescale %s\" goes on with it", app)
	}
	brief, cancel := a.throttle.withTimeout(ctx, layoutTimeout)
	defer cancel()
	var was *layout.Layout
	err = layout.Load(brief, a.cluster, plan.LayoutTopic(app), all, &was)
	if a.layoutUnread = nil; err != nil && !errors.Is(err, layout.ErrDamaged) && ctx.Err() == nil {
		a.layoutUnread = err
		a.log.Warn("the application's layout was not read, and stays as it is: \"millrace app rescale\" needs it", "err", err)
	}
	if err != nil || was == nil {
		a.log.Debug("the cluster has no layout of the application", "err", err)
		return all, nil, cmp.Or(ctx.Err(), a.checkFields(ctx, nil, all))
	}
	for _, input := range was.Rescaled {
		stray, err := was.Stray(ctx, a.cluster, input, all[input])
		if err != nil {
			return nil, nil, err
		}
		if stray != "" {
			return nil, nil, fmt.Errorf("record %s is not in the partition that %s gives its key, where its state is: a producer has not noticed the rescale, or has another partitioner. "+
				"Restart or correct it; then \"millrace app rescale %s --partitions %d\" moves such records", stray, was.Partitioner, app, all[input].Partitions)
		}
	}
	return all, was, a.checkFields(ctx, was, all)
}

// publishLayout describes the application in the cluster, unless it is described so already. An application without internal topics
// leaves nothing there. A failure is logged, unless the layout is required.
func (a *App) publishLayout(ctx context.Context, required bool) error {
	was, known := a.layout, a.topics.Load()
	now := layout.Of(a.plan, known)
	if now.Fields = a.fields; was != nil {
		now.Past = was.Past
	}
	if !a.cfg.Rescalable || a.layoutUnread != nil || was == nil && len(now.Internals) == 0 || was != nil && now.Equal(was) {
		return nil
	}
	a.layout = now
	topic := plan.LayoutTopic(a.plan.App)
	write := func(ctx context.Context) error {
		if err := layout.Create(ctx, a.cluster, topic, a.cfg.Replication); err != nil {
			return err
		}
		return layout.Save(ctx, a.cluster, topic, now)
	}
	if required {
		if err := write(ctx); err != nil {
			return fmt.Errorf("the fields of the stored types cannot be recorded, so a later version could lose one unnoticed: create topic %s "+
				"with one partition and cleanup.policy=compact, and grant Read and Write on it: %w", topic, err)
		}
		return nil
	}
	brief, cancel := a.throttle.withTimeout(ctx, layoutTimeout)
	defer cancel()
	if err := write(brief); err != nil && ctx.Err() == nil {
		a.log.Warn("the application's layout was not written: \"millrace app rescale\" needs it", "topic", topic, "err", err)
	}
	return nil
}

// backlogsOf returns the backlogs among the inputs of a task, each with its topic.
func (a *App) backlogsOf(s *slot) map[string]string {
	backlogs := map[string]string{}
	for p, in := range s.inputs() {
		input, ok := a.topics.Load().Backlogs[p.Topic]
		if !ok {
			continue
		}
		backlogs[p.Topic] = input
		if n := in.end.Load() - in.position.Load(); n > 0 {
			a.log.Info("a task first reads the records that were unread at a rescale", "task", s.id, "topic", input, "records", n)
		}
	}
	return backlogs
}
