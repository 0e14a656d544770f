// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/plan"
)

// awaitInputs waits until tasks have committed their inputs up to the given offsets. It waits for all tasks in
// parallel, because each wait triggers a commit.
func (s *source) awaitInputs(ctx context.Context, path []*plan.Sub, upTo offsets) error {
	await := func(ctx context.Context, at inputOffset) error {
		id := assign.TaskID{Sub: readerOf(path, at.Partition.Topic).Name, Partition: at.Partition.Num}
		if err := s.awaitTask(ctx, id, at); err != nil {
			return fmt.Errorf("wait for the commit of task %s: %w", id, err)
		}
		return nil
	}
	if len(upTo) == 1 {
		for input, offset := range upTo {
			return await(ctx, inputOffset{input, offset})
		}
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	errs := make(chan error, len(upTo))
	for input, offset := range upTo {
		go func() { errs <- await(ctx, inputOffset{input, offset}) }() // the loop below waits for it
	}
	var first error
	for range upTo {
		if err := <-errs; err != nil && first == nil {
			first = err
			stop()
		}
	}
	return first
}

// awaitTask waits until a task has committed an input, on whichever instance owns the task.
func (s *source) awaitTask(ctx context.Context, id assign.TaskID, at inputOffset) error {
	part, err := s.app.Part(id)
	if err == nil {
		if part.Committed(at.Partition) >= at.Offset {
			return nil
		}
		return s.waits.await(ctx, ownedInput{"", at.Partition}, at.Offset, func() (int64, error) {
			err := s.app.AwaitCommitted(ctx, id, offsets{at.Partition: at.Offset})
			return part.Committed(at.Partition), err
		})
	}
	owner, err := s.owner(id, err)
	if err != nil {
		return err
	}
	return s.waits.await(ctx, ownedInput{owner, at.Partition}, at.Offset, func() (int64, error) { return s.peers.await(ctx, owner, id, at) })
}

// An ownedInput is an input partition on one instance. Waits are keyed by owner, because a wait on a former owner may
// hang.
type ownedInput struct {
	owner string // "": this instance
	assign.Partition
}

// commitWaits lets callers share waits for commits, because each wait costs work in the task's loop, and may cost a
// request. A caller joins a wait for the same or an earlier offset, and then checks whether the commit has reached its
// own offset too. It never joins a wait for a later offset, because that offset may not exist.
type commitWaits struct {
	mu   sync.Mutex
	open map[ownedInput][]*commitWait // in descending order of offset
}

type commitWait struct {
	offset    int64
	committed int64 // set when done is closed; -1 after an error
	done      chan struct{}
}

// await waits until an input is committed up to an offset. If there is no wait to join, it calls the function ask. That
// function must wait for the commit, or for the end of ctx, and return the committed offset.
func (c *commitWaits) await(ctx context.Context, input ownedInput, offset int64, ask func() (int64, error)) error {
	for {
		w, own := c.join(input, offset)
		if own {
			committed, err := ask()
			if err == nil {
				w.committed = max(committed, offset)
			}
			c.end(input, w)
			return err
		}
		select {
		case <-w.done:
		case <-ctx.Done():
			_, err := ask() // its error explains why the task has not committed
			return err
		}
		if w.committed >= offset {
			return nil
		}
	}
}

// join returns an existing wait to share, or a new wait (own is true) that the caller must perform and end.
func (c *commitWaits) join(input ownedInput, offset int64) (w *commitWait, own bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	open := c.open[input]
	if i := slices.IndexFunc(open, func(w *commitWait) bool { return w.offset <= offset }); i >= 0 {
		return open[i], false
	}
	w = &commitWait{offset: offset, committed: -1, done: make(chan struct{})}
	c.open[input] = append(open, w)
	return w, true
}

func (c *commitWaits) end(input ownedInput, w *commitWait) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open[input] = slices.DeleteFunc(c.open[input], func(other *commitWait) bool { return other == w })
	if len(c.open[input]) == 0 {
		delete(c.open, input)
	}
	close(w.done)
}
