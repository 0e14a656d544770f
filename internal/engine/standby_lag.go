// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/state"
)

// The bases of a standby lag as those of a task do, and lose their expired rows as those do.

// timesTimeout bounds the wait for offsets that the transaction of a task holds.
const timesTimeout = 2 * time.Second

// boundLag makes durable what has waited long enough or has grown too large, and makes room if tasks have none.
func (c *standby) boundLag(now time.Time) error {
	a := c.all.app
	due := func(o *taskstore.Store) bool {
		n := o.Core.Unflushed()
		return n >= a.cfg.BaseLagBytes || n > 0 && now.Sub(o.Flushed) >= a.cfg.BaseLagTime
	}
	if slices.ContainsFunc(c.slot.stores.All, due) {
		c.expire()
	}
	for _, o := range c.slot.stores.All {
		if !due(o) || c.slot.ctx.Err() != nil { // a task may be waiting for the stores
			continue
		}
		if err := o.Core.Flush(); err != nil {
			return fmt.Errorf("flush store %q: %w", o.Name(), err)
		}
		o.Flushed = now
		a.wakeWaiting()
	}
	if a.memory.budget.Full() {
		return c.unload()
	}
	return nil
}

// unload hands the bases what the stores hold in memory.
func (c *standby) unload() error {
	for i, l := range c.logs {
		if err := l.store.Apply(); err != nil {
			return fmt.Errorf("write store %q: %w", c.slot.stores.All[i].Name(), err)
		}
	}
	c.all.app.wakeWaiting()
	return nil
}

// expire tells the stores by which time their rows have expired. The changelogs do not say that: without transactions, they
// may end with a time that is never committed.
func (c *standby) expire() {
	s := c.slot
	if slices.ContainsFunc(s.stores.All, func(o *taskstore.Store) bool { _, timed := o.Core.(state.Timed); return timed }) {
		s.origins = c.committed()
	}
	for i, l := range c.logs {
		l.store.Follow(task.SettledTime(s.sub.Stores[i], s.origins))
	}
}

// committed returns the metadata of the task's offsets, or none if the group does not answer.
func (c *standby) committed() map[string]task.Origin {
	a, s := c.all.app, c.slot
	var inputs []kafkaio.Partition
	topics := a.topics.Load()
	for _, topic := range s.sub.Topics(topics.Matches) {
		if s.id.Partition < topics.Topics[topic].Partitions {
			inputs = append(inputs, kafkaio.Partition{Topic: topic, Num: s.id.Partition})
		}
	}
	if len(inputs) == 0 { // the answer would have all offsets of the group
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, timesTimeout)
	defer cancel()
	offsets, err := a.cluster.Committed(ctx, inputs)
	if err != nil && s.ctx.Err() == nil {
		a.log.Debug("a standby keeps expired rows until the group tells its offsets", "task", s.id, "err", err)
	}
	origins := map[string]task.Origin{}
	for p, at := range offsets {
		origins[p.Topic] = task.Origin{Metadata: at.Metadata}
	}
	return origins
}

// overtaken handles a changelog that lacks the position of its store. In a backlog, rows expire and are deleted from it
// before the standby looks again.
func (c *standby) overtaken(i int, cause error) error {
	a, s := c.all.app, c.slot
	o, log := s.stores.All[i], c.logs[i].part
	ranges, err := a.cluster.Ranges(s.ctx, []kafkaio.Partition{log})
	if err == nil {
		c.expire()
	}
	switch {
	case s.ctx.Err() != nil:
		return nil
	case err != nil:
		return fmt.Errorf("look for the start of the changelog of store %q: %w", o.Name(), err)
	case !s.stores.SkipExpired(o, &o.Header, ranges[log], s.origins):
		return &taskstore.RebuildError{Cause: fmt.Sprintf("store %q: %v", o.Name(), cause)}
	}
	s.stores.NotePosition()
	return nil
}
