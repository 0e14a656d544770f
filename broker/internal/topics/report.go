// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/vfs"
)

const (
	// faultTime is how long a broker drains after its disk has refused a write.
	faultTime = 5 * time.Second
	// reopenPause is the time between two tries to open the logs that have failed to.
	reopenPause = time.Second
)

// noteFault notes the time of an error that has come from the disk, and returns err.
func (r *Registry) noteFault(err error) error {
	if err != nil && (vfs.IsFull(err) || errors.As(err, new(*fs.PathError))) {
		r.fault.Store(new(time.Now()))
		r.News.Signal()
	}
	return err
}

// Report lets the leaders look for followers that lag, and returns what the controller must know. Its phase is
// Serving, or Draining if the disk fails. One goroutine calls it.
func (r *Registry) Report(ctx context.Context, now time.Time) control.Report {
	report := control.Report{Phase: control.Serving, Applied: r.applied.Load()}
	if at := r.fault.Load(); at != nil && now.Sub(*at) < faultTime {
		report.Phase = control.Draining
	}
	reopen := now.Sub(r.reopened) >= reopenPause
	if reopen {
		r.reopened = now
	}
	for p := range r.Partitions() {
		if p.Failure() != nil {
			report.Phase = control.Draining
		}
		switch {
		case p.broken != nil && reopen && !errors.Is(p.broken, seglog.ErrLogFailed):
			_ = p.reopen(ctx, func() (*seglog.Log, error) { return r.openReplica(p.Topic, p.Index) }) // logged
		case p.Leads():
			if proposal := p.tick(now); proposal != nil {
				report.Proposals = append(report.Proposals, *proposal)
			}
		case p.Leader == meta.NoLeader && p.Log != nil:
			id := meta.PartitionID{Topic: p.Topic.ID, Index: p.Index}
			report.Logs = append(report.Logs, control.LogEnd{PartitionID: id, LeaderEpoch: p.Epoch, EpochEnd: isr.EndOf(p.Log)})
		}
	}
	slices.SortFunc(report.Logs, func(a, b control.LogEnd) int { return a.PartitionID.Compare(b.PartitionID) })
	return report
}
