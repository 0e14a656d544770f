// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/meta"
)

// SetState applies a newer state of the same leader epoch.
func (p *Partition) SetState(state meta.Partition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.syncs(&state) && p.fsync.Swap(false) { // it has gained replicas
		p.local = p.Log.LogEndOffset()
	}
	if p.state = state; p.lead != nil {
		p.lead.SetState(time.Now(), state)
		p.advanceLocked()
		p.waiters.wake()
	}
}

// Fetched notes that a follower's log covers the offset range [start, end). This broker must be the leader.
func (p *Partition) Fetched(who isr.Member, start, end int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsettleLocked()
	if p.lead.Fetched(time.Now(), who, start, end, p.Log.LogEndOffset()) {
		p.r.News.Signal()
	}
	p.advanceLocked()
	if p.deleting > 0 {
		p.waiters.wake()
	}
}

// Awaits reports whether the high watermark waits for a follower. This broker must be the leader.
func (p *Partition) Awaits(follower int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lead.Awaits(follower)
}

// tick checks for lagging followers, and returns the pending ISR proposal, or nil.
func (p *Partition) tick(now time.Time) *isr.Proposal {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.lists { // a concurrent append may not have taken p off its watchlists yet
		p.creditLocked(l)
	}
	p.lead.Tick(now, p.Log.LogEndOffset())
	p.advanceLocked()
	return p.lead.Proposal()
}

// checkStalled verifies a batch at which a follower is stuck.
func (p *Partition) checkStalled() {
	p.mu.Lock()
	offset, ok := p.lead.Stalled()
	p.mu.Unlock()
	if ok {
		p.Log.Check(offset)
	}
}

// anyInSyncLocked returns the first follower in the ISR that satisfies the predicate.
func (p *Partition) anyInSyncLocked(fits func(f *isr.Follower) bool) (id int32, ok bool) {
	followers := p.lead.Followers()
	for i := range followers {
		if f := &followers[i]; slices.Contains(p.state.ISR, f.ID) && fits(f) {
			return f.ID, true
		}
	}
	return 0, false
}

// AwaitDeletion blocks until the log start offset of every in-sync follower has reached start. It returns the same
// errors as [Partition.AwaitHighWatermark]. This broker must be the leader.
func (p *Partition) AwaitDeletion(ctx context.Context, start int64) error {
	count := func(n int) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.deleting += n
	}
	count(1)
	defer count(-1)
	return p.await(ctx, func() (bool, error) {
		_, behind := p.anyInSyncLocked(func(f *isr.Follower) bool { return f.Start < start })
		return !behind, nil
	})
}

// Nearest returns an in-sync follower in the given rack that can serve a consumer at offset (KIP-392). It returns false
// if the leader is in that rack itself. This broker must be the leader.
func (p *Partition) Nearest(rack string, offset int64) (id int32, ok bool) {
	inRack := func(id int32) bool {
		b, _ := p.r.broker(id)
		return b.Rack == rack
	}
	if inRack(p.Leader) {
		return 0, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.anyInSyncLocked(func(f *isr.Follower) bool { return f.Start <= offset && offset <= f.End && inRack(f.ID) })
}

// Lags calls fn with the number of offsets that each follower lacks. This broker must be the leader.
func (p *Partition) Lags(fn func(follower int32, lag int64)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range p.lead.Followers() {
		fn(f.ID, p.Log.LogEndOffset()-max(f.End, p.Log.LogStartOffset()))
	}
}
