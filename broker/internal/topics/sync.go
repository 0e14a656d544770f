// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/parallel"
)

// syncs reports whether only an fsync acknowledges the records of the partition in a state. Within a leader epoch that
// can end, but not begin: the removal of a replica ends the epoch.
//
// The transaction coordinator secures the records that a commit depends on by itself. To sync its others would
// nearly double the cost of a commit.
func (p *Partition) syncs(state *meta.Partition) bool {
	cfg, unreplicated := &p.r.cfg, len(state.Replicas)-len(state.Adding) <= 1
	return cfg.Flush.Mode == seglog.FlushBatch || cfg.SyncUnreplicated && unreplicated && p.Topic.Name != TransactionState
}

// FlushIsDue reports whether the flush policy, or flush.messages of the topic, wants an fsync before the next
// acknowledgement.
func (p *Partition) FlushIsDue() bool {
	return p.fsync.Load() || p.Log.LogEndOffset()-p.Log.FlushedOffset() >= p.Topic.Config().FlushMessages
}

// Flush syncs the log up to end, if that is due. ctx must not end when the client disconnects: others wait
// for the high watermark too.
func (p *Partition) Flush(ctx context.Context, end int64) error {
	if !p.FlushIsDue() {
		return nil
	}
	return p.sync(ctx, end)
}

// SecureIsDue is [Partition.FlushIsDue] for records that must outlast the crash of a machine, whatever the flush policy is.
// They need a sync, unless the high watermark waits for a copy on another broker.
func (p *Partition) SecureIsDue() bool { return p.State().MinISR <= 1 || p.FlushIsDue() }

// Secure is [Partition.Flush] for such records.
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

// syncsAtOnce bounds the syncs that one call of [SyncAll] has under way. Each takes a thread.
const syncsAtOnce = 32

// SyncAll syncs several logs side by side, so that they share the disk's flushes. ctx is as for [Partition.Flush].
func SyncAll(ctx context.Context, syncs []Sync) {
	if len(syncs) > 1 {
		for _, s := range syncs {
			s.Part.Log.BeginFlush()
		}
	}
	parallel.Each(len(syncs), syncsAtOnce, func(i int) { *syncs[i].Err = syncs[i].Part.sync(ctx, syncs[i].End) })
}
