// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/parallel"
)

// syncs reports whether the partition, in the given state, acknowledges records only after an fsync. Within a leader
// epoch the result may turn false, when replicas are added. It never turns true, since removing one ends the epoch.
//
// The transaction state topic is exempt, because its coordinator syncs the records that a commit depends on. Syncing
// the other records too would nearly double the cost of a commit.
func (p *Partition) syncs(state *meta.Partition) bool {
	cfg, unreplicated := &p.r.cfg, len(state.Replicas)-len(state.Adding) <= 1
	return cfg.Flush.Mode == seglog.FlushBatch || cfg.SyncUnreplicated && unreplicated && p.Topic.Name != TransactionState
}

// FlushIsDue reports whether the flush policy, or flush.messages of the topic, wants an fsync before the next
// acknowledgement.
func (p *Partition) FlushIsDue() bool {
	return p.fsync.Load() || p.Log.LogEndOffset()-p.Log.FlushedOffset() >= p.Topic.Config().FlushMessages
}

// Flush syncs the log up to the offset end, if a sync is due. ctx must outlive the client's connection, because other
// clients wait for the same sync to advance the high watermark.
func (p *Partition) Flush(ctx context.Context, end int64) error {
	if !p.FlushIsDue() {
		return nil
	}
	return p.sync(ctx, end)
}

// SecureIsDue is [Partition.FlushIsDue] for records that must survive a machine crash regardless of the flush policy.
// They need a sync, unless the high watermark waits for a copy on another broker.
func (p *Partition) SecureIsDue() bool { return p.State().MinISR <= 1 || p.FlushIsDue() }

// Secure is [Partition.Flush] for records that must survive a machine crash: see [Partition.SecureIsDue].
func (p *Partition) Secure(ctx context.Context, end int64) error {
	if !p.SecureIsDue() {
		return nil
	}
	return p.sync(ctx, end)
}

func (p *Partition) sync(ctx context.Context, end int64) error {
	if err := p.Log.Flush(ctx, end); err != nil || !p.fsync.Load() {
		return p.r.noteFault(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.local = max(p.local, p.Log.FlushedOffset())
	p.advanceLocked()
	return nil
}

// A Sync asks [SyncAll] to make a partition's log durable up to End, and to put the outcome into Err.
type Sync struct {
	Part *Partition
	End  int64
	Err  *error
}

// syncsAtOnce limits the concurrent syncs of one call of [SyncAll]. Each takes a thread.
const syncsAtOnce = 32

// SyncAll syncs several logs concurrently, so that they share disk flushes. ctx is as for [Partition.Flush].
func SyncAll(ctx context.Context, syncs []Sync) {
	if len(syncs) > 1 {
		for _, s := range syncs {
			s.Part.Log.BeginFlush()
		}
	}
	parallel.Each(len(syncs), syncsAtOnce, func(i int) { *syncs[i].Err = syncs[i].Part.sync(ctx, syncs[i].End) })
}
