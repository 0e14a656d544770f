// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/debug/mutant"
)

// Errors of a partition. Each maps to a Kafka error code.
var (
	// ErrNotAcknowledged says that a batch is in the log, but was not acknowledged before the caller's context ended.
	ErrNotAcknowledged = errors.New("not acknowledged in time")
	// ErrNotLeader says that this broker does not lead the partition, or leads it in a different leader epoch.
	ErrNotLeader = errors.New("this broker does not lead the partition")
	// ErrUnderMinISR says that a batch is in the log, but that too few replicas are in sync to acknowledge it.
	ErrUnderMinISR = errors.New("fewer replicas are in sync than min.insync.replicas")
)

// A Partition is one partition in one leader epoch, with this broker's replica if it has one. When the epoch ends or
// the log is truncated, a new Partition replaces it in the topic, and the old one accepts no more writes. So a caller
// that waits for an offset never sees a high watermark that refers to different records.
//
// The log end offset advances with each append. The high watermark follows once the flush policy is satisfied and all
// in-sync followers have the records. Consumers can read the records below it, and producers with acks=all wait for it.
// read_committed consumers read only up to the last stable offset: the start of the first transaction that has no
// marker below the high watermark.
type Partition struct {
	Topic  *Topic
	Index  int32
	Epoch  int32       // leader epoch
	Leader int32       // node id, or [meta.NoLeader]
	Log    *seglog.Log // nil: this broker has no replica, or can't open it

	r        *Registry
	fsync    atomic.Bool   // only an fsync acknowledges records
	broken   error         // why the log of the replica is not open
	replaced chan struct{} // closed when another Partition replaces this one
	// inherited is damage that was found before this leader epoch began. If it is set, the replica has never fetched in
	// this epoch.
	inherited error

	writing sync.RWMutex // shared by writes to the log; taken before mu

	mu          sync.Mutex
	lead        *isr.Leader // nil unless this broker leads; the pointer never changes
	state       meta.Partition
	local       int64 // the offset up to which this replica satisfies the flush policy
	hw          int64
	stable      int64 // last stable offset
	visible     int64 // see [Partition.VisibleBytes]
	stableBytes int64 // the same, for read_committed consumers
	waiters     waiters
	tails       waiters     // waiters that watch the log's offsets: see WatchLog
	lists       []watchlist // the watchlists that hold it
	deleting    int         // calls of AwaitDeletion in progress
	gone        error       // why it accepts no more writes; changing it also needs the lock p.writing

	unsettled bool // the next report to the controller examines it; guarded by mu too
}

// newPartition returns a partition in the given state, with log as its replica unless log is nil. hw is an earlier high
// watermark of the partition. If this broker leads, it counts all records of the log as locally acknowledged, after an
// fsync if the flush policy requires one.
func (r *Registry) newPartition(ctx context.Context, t *Topic, state meta.Partition, log *seglog.Log, hw int64) (*Partition, error) {
	p := &Partition{
		Topic: t, Index: state.Index, Epoch: state.LeaderEpoch, Leader: state.Leader, Log: log,
		r: r, replaced: make(chan struct{}), state: state,
	}
	if log == nil {
		return p, nil
	}
	p.fsync.Store(p.syncs(&state))
	p.local = log.LogEndOffset()
	if p.fsync.Load() && log.FlushedOffset() < p.local {
		err := log.Flush(ctx, p.local)
		if err != nil && (!r.cfg.Cluster || log.Failure() == nil) { // in a cluster a failed log stays open: reopened, it would look healthy
			return nil, fmt.Errorf("flush recovered log: %w", err)
		}
		p.local = log.FlushedOffset()
	}
	if mutant.On(mutant.OffsetReuse) {
		p.Epoch = max(0, log.LatestEpoch())
	}
	p.hw = max(min(hw, p.local), log.LogStartOffset())
	if state.Leader == r.cfg.Node {
		p.lead = isr.NewLeader(isr.Config{MaxLag: r.cfg.ReplicaLag, Broker: r.broker}, time.Now(), state, log.LogEndOffset(), p.hw)
		p.hw = p.lead.Advance(p.local)
	}
	p.stable, _ = log.Stable(p.hw)
	return p, nil
}

// Leads reports whether this broker is the leader of the epoch, and has its log open.
func (p *Partition) Leads() bool { return p.lead != nil }

// State returns the replicas and the ISR. The caller must not modify the lists.
func (p *Partition) State() meta.Partition {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state
}

// Failure returns the disk error that blocks appends to this broker's replica until it is reopened, or nil. Such an
// error makes the broker hand over all its partitions. Damaged data does not, and is reported by [Partition.Damage].
func (p *Partition) Failure() error {
	switch {
	case p.Log != nil:
		return p.Log.Failure()
	case p.unreadable():
		return nil
	}
	return p.broken
}

// fsyncFailed reports whether a failed fsync has closed the log. Such a log must not be reopened before the broker
// restarts, because it would wrongly look healthy.
func (p *Partition) fsyncFailed() bool { return errors.Is(p.broken, seglog.ErrLogFailed) }

// writable returns why the leader can't append, or nil. The caller holds p.writing.
func (p *Partition) writable() error {
	if p.gone == nil && p.lead == nil {
		return ErrNotLeader
	}
	return p.gone
}

// Append appends one batch, and sets the batch's base offset and leader epoch in place. Unless the flush
// policy asks for an fsync or there are followers, the high watermark follows at once.
func (p *Partition) Append(batch *seglog.Batch) (seglog.Appended, error) {
	p.writing.RLock()
	defer p.writing.RUnlock()
	if err := p.writable(); err != nil {
		return seglog.Appended{}, err
	}
	if p.Topic.IsMirror() {
		return seglog.Appended{}, ErrMirror
	}
	a, err := p.Log.AppendBatch(batch, p.Epoch, time.Now())
	if err != nil {
		return a, p.r.noteFault(err)
	}
	if !a.Duplicate {
		p.Topic.Metrics.Appended(batch.Length, a.LastOffset-a.BaseOffset+1)
	}
	p.noteAppend(a.LastOffset + 1)
	return a, nil
}

// EndTransaction appends a marker, and returns the offset after it, or 0 if m.Before prevented the write. A mirror
// topic gets no marker: it rejected the transaction's records, and its offsets belong to the source.
func (p *Partition) EndTransaction(m seglog.Marker) (end int64, err error) {
	p.writing.RLock()
	defer p.writing.RUnlock()
	if err := p.writable(); err != nil || p.Topic.IsMirror() {
		return 0, err
	}
	a, ended, err := p.Log.EndTransaction(m, p.Epoch, time.Now())
	if err != nil || !ended {
		return 0, p.r.noteFault(err)
	}
	p.noteAppend(a.LastOffset + 1)
	return a.LastOffset + 1, nil
}

// noteAppend records that the log has the records before end.
func (p *Partition) noteAppend(end int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tails.wake()
	p.leaveFollowersListsLocked()
	p.unsettleLocked()
	if !p.fsync.Load() || mutant.On(mutant.HighWatermarkBeforeFlush) {
		p.local = max(p.local, end)
		p.advanceLocked()
	}
}

// DeleteRecords deletes the records before upTo, which must not be above the high watermark; -1 stands for
// the high watermark. It returns the new log start offset.
func (p *Partition) DeleteRecords(upTo int64) (int64, error) {
	hw := p.HighWatermark()
	if upTo == -1 {
		upTo = hw
	}
	if upTo < 0 || upTo > hw {
		return -1, fmt.Errorf("delete records before %d, high watermark %d: %w", upTo, hw, seglog.ErrOffsetOutOfRange)
	}
	if start := p.Log.LogStartOffset(); upTo <= start {
		return start, nil
	}
	start, err := p.Log.DeleteRecords(upTo)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tails.wake()
	p.leaveListsLocked()
	return start, err
}

// Retain removes the segments that exceed r: see [seglog.Log.Retain].
func (p *Partition) Retain(r seglog.Retention, now time.Time) (removed int, err error) {
	start := p.Log.LogStartOffset()
	removed, err = p.Log.Retain(r, p.Stable(), now)
	if p.Log.LogStartOffset() != start {
		p.r.revision.Add(1)
	}
	return removed, err
}

// Gone returns [ErrNotLeader] if the partition is being replaced, [seglog.ErrClosed] if its topic was deleted or the
// registry closed, and else nil.
func (p *Partition) Gone() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gone
}

// Replaced returns a channel that is closed when another partition replaces p in the topic.
func (p *Partition) Replaced() <-chan struct{} { return p.replaced }

// Current returns the topic's current partition with p's index, which may be p.
func (p *Partition) Current() *Partition { return p.Topic.Partition(p.Index) }

// drop waits for writes in progress, rejects further writes and wakes all waiters.
func (p *Partition) drop(why error) {
	p.writing.Lock()
	defer p.writing.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gone = why
	for w := range p.waiters {
		w.satisfy()
	}
	p.tails.wake()
	p.leaveListsLocked()
}
