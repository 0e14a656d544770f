// SPDX-License-Identifier: Apache-2.0

package share

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/seglog"
)

// This file locks records for a member of a share group. A [window] holds the records of one partition that the group
// has in flight.

// An Acquired is a range of records that a member has locked.
type Acquired = kmsg.ShareFetchResponseTopicPartitionAcquiredRecord

// maxTake limits how many records of one batch are locked at once, to keep the stored state of a window under 1 MB. A
// smaller batch is normally locked whole, even if that exceeds the group's limit on in-flight records.
const maxTake = 20_000

// blocked is the result of [window.next] if no record can be handed out until others are acknowledged.
const blocked = math.MaxInt64

// next returns the first offset that a member could get, or blocked.
func (w *window) next(cfg *conf.Share) int64 {
	for i := range w.runs {
		if w.runs[i].state == available {
			return w.runs[i].first
		}
	}
	if w.end()-w.start >= cfg.MaxLocks {
		return blocked
	}
	return w.end()
}

// A claim is a member's request for records.
type claim struct {
	member    string
	records   int64 // how many it wants
	exact     bool  // never give it more than that, even if this splits a batch (KIP-1206)
	batchSize int64 // preferred length of an acquired range in the response
}

// A logRange describes the offsets [first, end) of a log. Offsets without a batch were removed by compaction.
type logRange struct {
	first, end int64
	batches    []seglog.Placed
}

// An acquisition is a claim that is being served.
type acquisition struct {
	claim
	w     *window
	cfg   *conf.Share
	until time.Time

	capacity int64 // how many more records may be put in flight
	fresh    int64 // the number of records that are delivered for the first time
	suspects bool  // the records have failed repeatedly, so they are not mixed with others
	got      []Acquired
}

// acquire locks the available records in the range s, lowest offsets first. Offsets that have nothing to deliver are
// marked as done.
func (w *window) acquire(now time.Time, c claim, s logRange, cfg *conf.Share) []Acquired {
	if s.first > w.end() {
		return nil // the group was reset while the log was read
	}
	a := acquisition{claim: c, w: w, cfg: cfg, until: now.Add(cfg.LockDuration), capacity: cfg.MaxLocks - (w.end() - w.start)}
	a.walk(s)
	for i := range w.runs {
		if r := &w.runs[i]; r.state == acquired && r.cohortSize == 0 {
			r.cohortSize = a.fresh
		}
	}
	return a.got
}

func (a *acquisition) walk(s logRange) {
	at := s.first
	for _, b := range s.batches {
		if b.Hidden {
			continue
		}
		a.skip(at, b.First)
		if a.records <= 0 || !a.takeBatch(b) {
			return
		}
		at = b.End
	}
	a.skip(at, s.end)
}

func (a *acquisition) skip(first, end int64) {
	if first >= end {
		return
	}
	a.w.extend(end)
	a.w.each(first, end, func(r *run) {
		if r.state == available {
			a.w.finish(r)
		}
	})
}

// takeBatch locks the available records of b, and reports whether it got all of them.
func (a *acquisition) takeBatch(b seglog.Placed) bool {
	w := a.w
	for i := w.index(b.First); i < len(w.runs) && w.runs[i].first < b.End; i++ {
		r := w.runs[i]
		if r.state != available {
			continue
		}
		first, end := max(r.first, b.First), min(r.end, b.End)
		if a.take(first, end-first, r.status) < end-first {
			return false
		}
	}
	if n := min(b.End-w.end(), maxTake); n > 0 && a.capacity > 0 {
		if a.exact {
			n = min(n, a.capacity)
		}
		a.capacity -= a.take(w.end(), n, status{})
	}
	return w.end() >= b.End
}

// take locks up to n records from the given offset on, and returns how many it locked. The last argument is the status
// that the records have now.
func (a *acquisition) take(first, n int64, was status) int64 {
	if !a.admits(was) {
		return 0
	}
	if a.exact {
		n = min(n, a.records)
	}
	if n <= 0 {
		return 0
	}
	is := status{acquired, was.deliveries + 1, was.cohortSize, a.member, a.until}
	if last := len(a.w.runs) - 1; last >= 0 && a.w.runs[last].end == first && a.w.runs[last].status == is {
		a.w.runs[last].end += n
	} else {
		a.w.extend(first + n)
		a.w.each(first, first+n, func(r *run) { r.status = is })
	}
	if was.deliveries == 0 {
		a.fresh += n
	}
	a.records -= n
	a.addRange(Acquired{FirstOffset: first, LastOffset: first + n - 1, DeliveryCount: is.deliveries})
	return n
}

// admits reports whether records with status s may be delivered together with the records locked so far.
//
// A record that crashes its consumer must not use up the delivery attempts of its neighbours. So once records have used
// half of their attempts, they are delivered apart from other records. The size of such a delivery halves with each
// attempt, and on its last attempt a record is delivered alone.
func (a *acquisition) admits(s status) bool {
	limit := a.cfg.DeliveryLimit
	half := max(2, (limit+1)/2)
	suspect, last := s.deliveries >= half, limit > 2 && s.deliveries >= limit-1
	switch {
	case len(a.got) > 0:
		return suspect == a.suspects && !last
	case last:
		a.suspects, a.exact, a.records = true, true, 1
	case suspect:
		a.suspects, a.exact, a.records = true, true, min(a.records, max(1, s.cohortSize>>(s.deliveries-half+1)))
	}
	return true
}

// addRange adds a range to the result.
func (a *acquisition) addRange(r Acquired) {
	if n := len(a.got); n > 0 {
		last := &a.got[n-1]
		if last.LastOffset+1 == r.FirstOffset && last.DeliveryCount == r.DeliveryCount && (a.exact || r.FirstOffset-last.FirstOffset < a.batchSize) {
			last.LastOffset = r.LastOffset
			return
		}
	}
	a.got = append(a.got, r)
}

// undoAcquire undoes an acquisition that was never sent to the member.
func (w *window) undoAcquire(member string, got []Acquired) {
	for _, g := range got {
		w.each(g.FirstOffset, g.LastOffset+1, func(r *run) {
			if r.heldBy(member) {
				r.status = status{deliveries: r.deliveries - 1, cohortSize: r.cohortSize}
			}
		})
	}
}
