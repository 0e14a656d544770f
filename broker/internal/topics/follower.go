// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/seglog"
)

// Follows reports whether this broker has an undamaged replica that should copy another broker's.
func (p *Partition) Follows() bool {
	return p.Log != nil && p.lead == nil && p.Leader != meta.NoLeader && p.Damage() == nil
}

// A Copy is the leader's response to a fetch of one partition. [Replicate] stores the outcome in Err.
type Copy struct {
	Part                    *Partition
	Batches                 []byte
	HighWatermark, LogStart int64
	Err                     error

	flushErr error
}

// Replicate appends the batches of copies, and adopts the leader's high watermarks and log start offsets. When it
// returns, the batches satisfy the flush policy, because the next fetch acknowledges them.
func Replicate(ctx context.Context, copies []Copy) {
	var due []Sync
	for i := range copies {
		c := &copies[i]
		if len(c.Batches) == 0 {
			continue
		}
		c.Err = c.Part.appendCopy(c.Batches)
		if c.Part.FlushIsDue() { // after an error too: the first batches may have been appended
			due = append(due, Sync{Part: c.Part, End: c.Part.Log.LogEndOffset(), Err: &c.flushErr})
		}
	}
	SyncAll(ctx, due)
	for i := range copies {
		c := &copies[i]
		if c.Err = errors.Join(c.Err, c.flushErr); c.Err == nil {
			c.Err = c.Part.followLeader(c.HighWatermark, c.LogStart)
		}
	}
}

func (p *Partition) appendCopy(batches []byte) error {
	p.writing.RLock()
	defer p.writing.RUnlock()
	if p.gone != nil {
		return p.gone
	}
	return p.r.noteFault(p.Log.Replicate(batches, p.Epoch, time.Now()))
}

// followLeader adopts the leader's high watermark and log start offset, capped at the log end offset.
func (p *Partition) followLeader(hw, start int64) error {
	p.writing.RLock()
	defer p.writing.RUnlock()
	if p.gone != nil {
		return p.gone
	}
	hw = min(hw, p.Log.LogEndOffset())
	p.mu.Lock()
	p.raiseLocked(hw)
	p.mu.Unlock()
	if start = min(start, hw); start <= p.Log.LogStartOffset() {
		return nil
	}
	_, err := p.Log.DeleteRecords(start)
	return p.r.noteFault(err)
}

// Truncate removes the records that the leader lacks, given its result of [isr.Diverges]. A new partition replaces p.
func (p *Partition) Truncate(ctx context.Context, leader isr.EpochEnd) error {
	to, committed := isr.Cut(p.Log, leader, p.HighWatermark())
	level := slog.LevelInfo
	if committed {
		level = slog.LevelError
	}
	p.r.log.Log(ctx, level, "truncating a replica to its leader's log", "topic", p.Topic.Name, "partition", p.Index,
		"from", p.Log.LogEndOffset(), "to", to, "committed_records_go", committed, "leader", p.Leader)
	return p.reopen(ctx, func() (*seglog.Log, error) { return p.Log.Truncate(to) })
}

// Reset empties a replica that has no offset in common with its leader, whose log begins at start. A new partition
// replaces p.
func (p *Partition) Reset(ctx context.Context, start int64) error {
	p.r.log.Info("a replica restarts at its leader's log start offset", "topic", p.Topic.Name, "partition", p.Index,
		"log_end_offset", p.Log.LogEndOffset(), "start", start, "leader", p.Leader)
	return p.reopen(ctx, func() (*seglog.Log, error) { return p.Log.Reset(start) })
}

// reopen replaces p by a partition of the same state, with the log that the callback returns.
func (p *Partition) reopen(ctx context.Context, open func() (*seglog.Log, error)) error {
	r := p.r
	r.roles.Lock()
	defer r.roles.Unlock()
	if err := p.Gone(); err != nil {
		return err
	}
	p.drop(ErrNotLeader)
	log, err := open()
	next := r.successor(ctx, p.Topic, p.State(), log, p.HighWatermark(), err)
	parts := slices.Clone(p.Topic.Partitions())
	parts[p.Index] = next
	r.publish(p.Topic, parts)
	return next.broken
}
