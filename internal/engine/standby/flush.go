// SPDX-License-Identifier: Apache-2.0

package standby

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/statestore"
)

// A standby replica flushes its stores to disk, and expires their rows, by the same rules as a running task.

// offsetsTimeout bounds the wait for committed offsets, which an open transaction of the task can block.
const offsetsTimeout = 2 * time.Second

// flushIfDue flushes the stores whose unflushed writes are too old or too large. It also frees memory if the budget is
// full.
func (r *replica) flushIfDue(now time.Time) error {
	due := func(st *taskstore.Store) bool {
		n := st.Core.Unflushed()
		return n >= r.env.Stores.FlushBytes || n > 0 && now.Sub(st.Flushed) >= r.env.Stores.FlushInterval
	}
	if slices.ContainsFunc(r.stores.All, due) {
		r.expire()
	}
	for _, st := range r.stores.All {
		if !due(st) || r.ctx.Err() != nil { // stop early if cancelled: a starting task may be waiting for the stores
			continue
		}
		if err := st.Flush(); err != nil {
			return err
		}
		st.Flushed = now
		r.env.MemoryFreed()
	}
	if r.env.Budget.Full() {
		return r.unload()
	}
	return nil
}

// unload writes the stores' buffered changes to their backing stores, to free memory.
func (r *replica) unload() error {
	for i, l := range r.logs {
		if err := l.store.Apply(); err != nil {
			return fmt.Errorf("write store %q: %w", r.stores.All[i].Name(), err)
		}
	}
	r.env.MemoryFreed()
	return nil
}

// expire passes each store the stream time up to which its rows have expired. That time comes from the metadata of the
// task's committed offsets. The changelog has a time too, but without transactions it may belong to work that the task
// never commits.
func (r *replica) expire() {
	if slices.ContainsFunc(r.stores.All, func(st *taskstore.Store) bool { _, timed := st.Core.(statestore.Timed); return timed }) {
		r.origins = r.fetchOrigins()
	}
	for i, l := range r.logs {
		l.store.Follow(task.SettledTime(r.stores.Sub.Stores[i], r.origins))
	}
}

// fetchOrigins returns the metadata of the task's committed offsets, or nothing if the coordinator does not respond.
func (r *replica) fetchOrigins() map[string]task.Origin {
	var inputs []kafkaio.Partition
	topics := r.env.Stores.Topics()
	for _, topic := range r.stores.Sub.Topics(topics.Matches) {
		if r.id.Partition < topics.Topics[topic].Partitions {
			inputs = append(inputs, kafkaio.Partition{Topic: topic, Num: r.id.Partition})
		}
	}
	if len(inputs) == 0 { // an empty request would return all offsets of the group
		return nil
	}
	ctx, cancel := context.WithTimeout(r.ctx, offsetsTimeout)
	defer cancel()
	offsets, err := r.cluster.Committed(ctx, inputs)
	if err != nil && r.ctx.Err() == nil {
		r.log.Debug("a standby keeps expired rows until its task's committed offsets can be read", "task", r.id, "err", err)
	}
	origins := map[string]task.Origin{}
	for p, at := range offsets {
		origins[p.Topic] = task.Origin{Metadata: at.Metadata}
	}
	return origins
}

// handleOutOfRange handles a changelog whose records at the store's position have been deleted. That can happen between
// two polls if the task works off a backlog, because its rows then expire quickly. If all rows of the store have
// expired, the replica continues at the start of the changelog. Otherwise the stores must be rebuilt.
func (r *replica) handleOutOfRange(i int, cause error) error {
	st, log := r.stores.All[i], r.logs[i].part
	ranges, err := r.cluster.Ranges(r.ctx, []kafkaio.Partition{log})
	if err == nil {
		r.expire()
	}
	switch {
	case r.ctx.Err() != nil:
		return nil
	case err != nil:
		return fmt.Errorf("find the start of the changelog of store %q: %w", st.Name(), err)
	case !r.stores.SkipExpired(st, &st.Header, ranges[log], r.origins):
		return taskstore.Rebuild(st.Name(), cause.Error())
	}
	r.stores.NotePosition()
	return nil
}
