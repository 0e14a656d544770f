// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/seglog"
)

// A damaged replica in a cluster is reported to the controller, which removes it from the ISR (see [control.Damage]).
// Its directory is then set aside, and an empty replica copies from the leader. The old directory is removed once the
// new replica is in sync. Until then it supplies any batches that are damaged on the leader.

const (
	// asideSuffix is added to the name of a damaged replica's directory.
	asideSuffix = ".damaged"
	// salvageAfter is how long a new replica must be stalled before it reads from the old directory (a salvage).
	salvageAfter = 2 * time.Second
	// salvageBytes is the most that one salvage reads.
	salvageBytes = 8 << 20
)

// repairs tracks the replicas that are damaged, or have a directory set aside.
type repairs struct {
	mu      sync.Mutex
	noticed []meta.PartitionID // since the last report

	open    map[meta.PartitionID]*repair // owned by [Registry.Report]
	damaged atomic.Int64                 // len(open)
}

// A repair is the progress of one replica.
type repair struct {
	logged bool      // the damage was logged
	end    int64     // log end offset of the new copy
	since  time.Time // when the new copy reached end
	tried  bool      // salvage was tried at end
}

// Repairs returns the number of this broker's replicas that are damaged, or are being copied again after damage.
func (r *Registry) Repairs() int64 { return r.repairs.damaged.Load() }

// notice makes the next report examine a replica. It does not block.
func (r *Registry) notice(topic ID, index int32) {
	r.repairs.mu.Lock()
	defer r.repairs.mu.Unlock()
	r.repairs.noticed = append(r.repairs.noticed, meta.PartitionID{Topic: topic, Index: index})
	r.News.Signal()
}

// Damage returns the damage that was found in this broker's replica, or nil. Only a member of a cluster looks for it.
func (p *Partition) Damage() error {
	switch {
	case p.Log != nil:
		return cmp.Or(p.inherited, p.Log.Damage())
	case errors.As(p.broken, new(*seglog.CorruptError)):
		return p.broken
	}
	return nil
}

// unreadable reports whether damage keeps the log from opening.
func (p *Partition) unreadable() bool { return p.Log == nil && p.Damage() != nil }

func (p *Partition) dir() string { return p.r.partitionDir(p.Topic.ID, int(p.Index)) }

// repairAll advances each repair by one step, and returns the replicas that are still damaged.
func (r *Registry) repairAll(ctx context.Context, now time.Time) (damaged []control.Damage) {
	all := &r.repairs
	all.mu.Lock()
	noticed := all.noticed
	all.noticed = nil
	all.mu.Unlock()
	for _, id := range noticed {
		all.open[id] = cmp.Or(all.open[id], new(repair))
	}
	for _, id := range slices.SortedFunc(maps.Keys(all.open), meta.PartitionID.Compare) {
		var p *Partition
		if t := r.WithID(id.Topic); t != nil {
			p = t.Partition(id.Index)
		}
		switch {
		case p != nil && p.Damage() != nil:
			if x, replaced := p.replaceDamaged(ctx, id, all.open[id]); !replaced {
				damaged = append(damaged, x)
			}
		case p == nil || p.finishRepair(ctx, now, all.open[id]):
			delete(all.open, id)
		}
	}
	all.damaged.Store(int64(len(all.open)))
	return damaged
}

// replaceDamaged replaces a damaged replica with an empty one, if the controller has allowed that.
func (p *Partition) replaceDamaged(ctx context.Context, id meta.PartitionID, progress *repair) (x control.Damage, replaced bool) {
	r, state := p.r, p.State()
	if !progress.logged {
		progress.logged = true
		r.log.Error("a replica is damaged: it is copied again as soon as an intact replica can lead, and kept unchanged until then",
			"topic", p.Topic.Name, "partition", p.Index, "replicas", state.Replicas, "err", p.Damage())
	}
	x = control.Damage{PartitionID: id, LeaderEpoch: p.Epoch, Unreadable: p.Log == nil}
	if p.inherited != nil {
		x.LeaderEpoch = -1
	}
	if !x.MayRecopy(&state, r.cfg.Node) || p.Log != nil && p.Log.Failure() != nil { // a failed fsync blocks this until a restart
		return x, false
	}
	if p.reopen(ctx, p.setAside) != nil {
		return x, false
	}
	*progress = repair{}
	r.log.Warn("copying a damaged replica again", "topic", p.Topic.Name, "partition", p.Index, "leader", p.Leader, "old_copy", p.dir()+asideSuffix)
	return x, true
}

// setAside renames the replica's directory, and returns an empty log. If a directory is already set aside, that one is
// kept and the current one, which is an incomplete copy, is discarded.
func (p *Partition) setAside() (*seglog.Log, error) {
	if p.Log != nil {
		_ = p.Log.Close() // after an error the old copy is not used for salvage
	}
	fsys, dir := p.r.cfg.FS, p.dir()
	_, err := fsys.Stat(dir + asideSuffix)
	switch {
	case err == nil:
		err = seglog.DiscardDir(fsys, dir)
	case errors.Is(err, fs.ErrNotExist):
		err = fsys.Rename(dir, dir+asideSuffix)
	}
	if err != nil {
		return nil, err
	}
	return p.r.openReplica(p.Topic, p.Index)
}

// finishRepair removes the set-aside directory once it is not needed, and reports whether it is gone. On a full disk it
// removes the directory early to make space for the new copy, if two other replicas are in sync.
func (p *Partition) finishRepair(ctx context.Context, now time.Time, progress *repair) bool {
	r, state, aside := p.r, p.State(), p.dir()+asideSuffix
	if _, err := r.cfg.FS.Stat(aside); errors.Is(err, fs.ErrNotExist) {
		return true
	}
	inSync := p.Log != nil && slices.Contains(state.ISR, r.cfg.Node)
	inTheWay := len(state.ISR) >= 2 && (r.faulty(now) || p.broken != nil)
	switch {
	case inSync && (len(state.ISR) > 1 || len(state.Replicas) == 1), inTheWay, !slices.Contains(state.Replicas, r.cfg.Node):
		r.log.Info("removing the damaged copy of a replica", "topic", p.Topic.Name, "partition", p.Index, "new_copy_in_sync", inSync)
		r.logFailure(r.cfg.FS.RemoveAll(aside)) // the next start tries again
		return true
	case !p.Follows():
	case progress.end != p.Log.LogEndOffset() || progress.since.IsZero():
		progress.end, progress.since, progress.tried = p.Log.LogEndOffset(), now, false
	case !progress.tried && now.Sub(progress.since) >= salvageAfter:
		progress.tried = true
		p.salvage(ctx, aside)
	}
	return false
}

// salvage extends the replica with intact batches from the old directory. It requires that both logs have the same
// leader epoch just before those batches, which shows that the batches continue the new log. If they differ from the
// leader's batches, the next fetch detects that.
func (p *Partition) salvage(ctx context.Context, aside string) {
	r := p.r
	if _, closed := seglog.ClosedAt(r.cfg.FS, aside); !closed { // recovery might truncate it
		return
	}
	old, err := seglog.Open(seglog.Config{FS: r.cfg.FS, Dir: aside, MaxBatchBytes: r.cfg.MaxBatchBytes, OnDamage: func() {}})
	if err != nil {
		return
	}
	defer old.Close()
	end := p.Log.LogEndOffset()
	read, err := old.Read(end, salvageBytes, math.MaxInt64, true)
	if err != nil || len(read.Data) == 0 || old.EpochAt(end-1) != p.Log.LatestEpoch() {
		return
	}
	_ = p.reopen(ctx, func() (*seglog.Log, error) { // it logs its error
		if p.Log.LogEndOffset() == end {
			err := r.noteFault(p.Log.Replicate(read.Data, p.Epoch, time.Now()))
			r.log.Warn("a new copy of a replica takes the records that its leader can't deliver from the damaged copy",
				"topic", p.Topic.Name, "partition", p.Index, "from", end, "to", p.Log.LogEndOffset(), "err", err)
		}
		return p.Log, nil
	})
}
