// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"maps"
	"sync"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// Some tasks commit their start offsets before they process any record. firstCommits combines these commits, because a
// group member sends one commit at a time, and each task would otherwise cost a round trip.
type firstCommits struct {
	sending chan struct{} // a semaphore of 1, held while a commit is in flight

	mu      sync.Mutex
	waiting map[*firstCommit]bool
}

// A firstCommit is one task's part of a combined commit.
type firstCommit struct {
	ctx     context.Context
	offsets map[kafkaio.Partition]kafkaio.Position
	done    bool // guarded by firstCommits.sending
}

func newFirstCommits() *firstCommits {
	return &firstCommits{sending: make(chan struct{}, 1), waiting: map[*firstCommit]bool{}}
}

// commit returns once the offsets are committed. If the combined commit fails, each task retries its own offsets, so
// that no task gets another's error.
func (f *firstCommits) commit(ctx context.Context, member kafkaio.Member, offsets map[kafkaio.Partition]kafkaio.Position) error {
	own := &firstCommit{ctx: ctx, offsets: offsets}
	f.mu.Lock()
	f.waiting[own] = true
	f.mu.Unlock()
	select {
	case f.sending <- struct{}{}:
		defer func() { <-f.sending }()
	case <-ctx.Done():
		return context.Cause(ctx) // the next call of take removes this commit from f.waiting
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

// take returns the caller's own commit, and the waiting commits of all tasks that have not ended.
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

// commitTogether sends the given commits as one. It gives up if any of their tasks ends, because it could then
// overwrite later offsets from that task's next owner.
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
