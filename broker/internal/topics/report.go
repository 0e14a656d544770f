// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
)

const (
	// faultTime is how long a broker hands its partitions to others (drains) after a disk write has failed.
	faultTime = 5 * time.Second
	// reopenPause is the time between two attempts to open the logs that failed to open.
	reopenPause = time.Second
	// offlineNotice is the delay before each warning about partitions without a leader.
	offlineNotice = 10 * time.Second
)

// noteFault records the time of err if it is a disk error, and returns err.
func (r *Registry) noteFault(err error) error {
	if err != nil && (vfs.IsFull(err) || errors.As(err, new(*fs.PathError))) {
		r.fault.Store(new(time.Now()))
		r.News.Signal()
	}
	return err
}

// faulty reports whether a disk write has failed within faultTime.
func (r *Registry) faulty(now time.Time) bool {
	at := r.fault.Load()
	return at != nil && now.Sub(*at) < faultTime
}

// logEnd returns where the replica ends.
func (p *Partition) logEnd() control.LogEnd {
	l := control.LogEnd{PartitionID: meta.PartitionID{Topic: p.Topic.ID, Index: p.Index}, LeaderEpoch: p.Epoch}
	if p.Log == nil {
		l.Epoch, l.End = seglog.Extent(p.r.cfg.FS, p.dir())
	} else {
		l.EpochEnd, l.MayBeShort = isr.EndOf(p.Log), p.Log.MayBeShort()
	}
	return l
}

// Report checks the partitions that this broker leads for lagging followers, and returns the report for the controller.
// The report's phase is Serving, or Draining if the disk is failing. Only one goroutine may call it.
func (r *Registry) Report(ctx context.Context, now time.Time) control.Report {
	report := control.Report{Phase: control.Serving, Applied: r.applied.Load()}
	report.Damaged = r.repairAll(ctx, now)
	if r.faulty(now) {
		report.Phase = control.Draining
	}
	reopen := now.Sub(r.reopened) >= reopenPause
	if reopen {
		r.reopened = now
	}
	for p := range r.toReport(now) {
		if p.Failure() != nil {
			report.Phase = control.Draining
		}
		switch {
		case p.broken != nil && reopen && !p.fsyncFailed() && !p.unreadable():
			_ = p.reopen(ctx, func() (*seglog.Log, error) { return r.openReplica(p.Topic, p.Index) }) // logged
		case p.Leads():
			p.checkStalled()
			if proposal := p.tick(now); proposal != nil {
				report.Proposals = append(report.Proposals, *proposal)
			}
		case p.Leader == meta.NoLeader && (p.Log != nil || p.unreadable()):
			report.Logs = append(report.Logs, p.logEnd())
		}
	}
	r.warnOfOffline(now, report.Logs)
	slices.SortFunc(report.Logs, func(a, b control.LogEnd) int { return a.PartitionID.Compare(b.PartitionID) })
	return report
}

// warnOfOffline logs which brokers the partitions without a leader wait for.
func (r *Registry) warnOfOffline(now time.Time, offline []control.LogEnd) {
	if len(offline) == 0 || r.online.IsZero() {
		r.online = now
	}
	if now.Sub(r.online) < offlineNotice {
		return
	}
	r.online = now
	m, awaited := r.meta.Image(), make(map[int32]bool)
	for _, l := range offline {
		p, _ := m.Partition(l.PartitionID)
		for _, id := range slices.Concat(p.ELR, p.LastKnownELR) {
			if b, _ := m.Broker(id); b.Fenced {
				awaited[id] = true
			}
		}
	}
	r.log.Warn("partitions have no leader, because only replicas that are down or damaged are known to have all their records: start or repair those replicas, or accept the loss of records with millrace partitions elect --unclean",
		"partitions", len(offline), "brokers", slices.Sorted(maps.Keys(awaited)))
}
