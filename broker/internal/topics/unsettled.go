// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/broker/internal/meta"
)

// The broker regularly reports the state of its partitions to the controller. A report examines only the unsettled
// partitions: those with something to report, or with a follower that may lag. So idle partitions cost little.

// fullScanPause is the time after which a report examines all partitions anyway, to find logs that have failed in the
// background.
const fullScanPause = 5 * time.Second

// unsettled lists the partitions for the next report.
type unsettled struct {
	mu    sync.Mutex // taken after Partition.mu
	parts []*Partition

	scanned  time.Time // owned by Report: when it last examined all partitions
	revision uint64    // owned by Report: the registry's revision at that time
}

// unsettleLocked makes the next report examine p.
func (p *Partition) unsettleLocked() {
	if p.unsettled || !p.r.cfg.Cluster {
		return
	}
	u := &p.r.unsettled
	u.mu.Lock()
	defer u.mu.Unlock()
	p.unsettled, u.parts = true, append(u.parts, p)
}

// take empties the list, and returns its contents.
func (u *unsettled) take() []*Partition {
	u.mu.Lock()
	parts := u.parts
	u.parts = nil
	u.mu.Unlock()
	for _, p := range parts {
		p.mu.Lock()
		p.unsettled = false
		p.mu.Unlock()
	}
	return parts
}

// toReport returns the partitions that a report must examine. Partitions that are still unsettled afterwards stay
// listed for the next report.
func (r *Registry) toReport(now time.Time) iter.Seq[*Partition] {
	u, revision, fault := &r.unsettled, r.Revision(), r.fault.Load()
	parts := slices.Values(u.take())
	if revision != u.revision || now.Sub(u.scanned) >= fullScanPause || fault != nil && !fault.Before(u.scanned) {
		u.scanned, u.revision, parts = now, revision, r.Partitions()
	}
	return func(yield func(*Partition) bool) {
		for p := range parts {
			if !yield(p) {
				return
			}
			p.mu.Lock()
			if p.Failure() != nil || p.Leader == meta.NoLeader || p.lead != nil && !p.lead.Settled(p.Log.LogEndOffset()) {
				p.unsettleLocked()
			}
			p.mu.Unlock()
		}
	}
}
