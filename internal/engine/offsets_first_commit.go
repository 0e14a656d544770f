// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"maps"
	"sync"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// firstCommits batches the commits of new tasks' first offsets. A member sends one commit at a time, so each task would
// otherwise cost a round trip.
type firstCommits struct {
	sending chan struct{} // a semaphore of 1, held while a commit is in flight

	mu      sync.Mutex
	waiting map[*firstCommit]bool
}

// A firstCommit is one task's share of a batch.
type firstCommit struct {
	ctx     context.Context
	offsets map[kafkaio.Partition]kafkaio.Position
	done    bool // guarded by firstCommits.sending
}

func newFirstCommits() *firstCommits {
	return &firstCommits{sending: make(chan struct{}, 1), waiting: map[*firstCommit]bool{}}
}

// commit returns once offsets are committed. If a batch fails, each task retries its own offsets, so that no task gets
// another's error.
func (f *firstCommits) commit(ctx context.Context, member kafkaio.Member, offsets map[kafkaio.Partition]kafkaio.Position) error {
	own := &firstCommit{ctx: ctx, offsets: offsets}
	f.mu.Lock()
	f.waiting[own] = true
	f.mu.Unlock()
	select {
	case f.sending <- struct{}{}:
		defer func() { <-f.sending }()
	case <-ctx.Done():
		return context.Cause(ctx) // the next sender removes own from waiting
	}
	if own.done {
		return nil
	}
	all := f.take(own)
	if len(all) > 1 && commitTogether(ctx, member, all) == nil {
		return nil
	}
	return member.Commit(ctx, offsets)
}

// take returns own and all waiting commits, except those of tasks that have ended.
func (f *firstCommits) take(own *firstCommit) []*firstCommit {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := []*firstCommit{own}
	for c := range f.waiting {
		if c != own && c.ctx.Err() == nil {
			all = append(all, c)
		}
	}
	clear(f.waiting)
	return all
}

// commitTogether sends one commit for all. It gives up if any of the tasks ends, because that task's next owner may
// commit later offsets.
func commitTogether(ctx context.Context, member kafkaio.Member, all []*firstCommit) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	offsets := map[kafkaio.Partition]kafkaio.Position{}
	for _, c := range all {
		defer context.AfterFunc(c.ctx, cancel)()
		maps.Copy(offsets, c.offsets)
	}
	err := member.Commit(ctx, offsets)
	for _, c := range all {
		c.done = err == nil
	}
	return err
}
