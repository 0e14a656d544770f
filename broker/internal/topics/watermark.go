// SPDX-License-Identifier: Apache-2.0

package topics

import "context"

// advanceLocked moves the leader's high watermark as far as the rules allow.
func (p *Partition) advanceLocked() {
	if p.lead != nil {
		p.raiseLocked(p.lead.Advance(p.local))
	}
}

// raiseLocked advances the high watermark to hw. [Partition.VisibleBytes] is an estimate, which may already include the
// new records. It still grows by at least one byte, so that waiting fetches notice the move.
func (p *Partition) raiseLocked(hw int64) {
	if hw <= p.hw || p.gone != nil {
		return
	}
	visible, settled := p.visible, p.stableBytes
	p.hw, p.visible = hw, max(p.visible+1, p.Log.AppendedBytes())
	if stable, before := p.Log.Stable(hw); stable > p.stable {
		if before < 0 {
			before = p.visible
		}
		p.stable, p.stableBytes = stable, max(p.stableBytes+1, before)
	}
	p.waiters.count(p.visible-visible, p.stableBytes-settled)
	p.leaveListsLocked()
}

// HighWatermark returns the offset below which all records are acknowledged. On a follower it lags behind the leader.
func (p *Partition) HighWatermark() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.hw
}

// KnowsHighWatermark reports whether this broker leads, and its high watermark is not behind an earlier leader's.
func (p *Partition) KnowsHighWatermark() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lead != nil && p.lead.KnowsHighWatermark()
}

// Stable returns the last stable offset.
func (p *Partition) Stable() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.stable, p.Log.LogStartOffset())
}

// VisibleBytes estimates how many bytes have become readable. If the argument is true, it counts for read_committed
// consumers. Only its growth has a meaning: a waiting fetch learns from it how much new data there is.
func (p *Partition) VisibleBytes(committed bool) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.visibleLocked(committed)
}

func (p *Partition) visibleLocked(committed bool) int64 {
	if committed {
		return p.stableBytes
	}
	return p.visible
}

// AwaitHighWatermark blocks until the high watermark is at end or above. It returns [ErrNotAcknowledged] if
// ctx ends first, or the error of [Partition.Gone].
func (p *Partition) AwaitHighWatermark(ctx context.Context, end int64) error {
	return p.await(ctx, func() (bool, error) { return p.hw >= end, nil })
}

// AwaitInSync is like [Partition.AwaitHighWatermark], but returns [ErrUnderMinISR] if too few replicas are in sync.
func (p *Partition) AwaitInSync(ctx context.Context, end int64) error {
	return p.await(ctx, func() (bool, error) {
		if p.hw < end && p.state.UnderMinISR() {
			return false, ErrUnderMinISR
		}
		return p.hw >= end, nil
	})
}

// await blocks until check, which is called under mu, reports true or an error.
func (p *Partition) await(ctx context.Context, check func() (bool, error)) error {
	var w *Waiter
	for {
		p.mu.Lock()
		done, err := check()
		if !done && p.gone != nil {
			err = p.gone
		}
		if done || err != nil {
			delete(p.waiters, w)
			p.mu.Unlock()
			return err
		}
		if w == nil {
			w = NewWaiter()
			p.waiters.add(w)
		}
		p.mu.Unlock()
		select {
		case <-w.Wake:
		case <-ctx.Done():
			p.Unwatch(w)
			return ErrNotAcknowledged
		}
	}
}
