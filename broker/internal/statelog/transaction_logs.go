// SPDX-License-Identifier: Apache-2.0

package statelog

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/internal/txn"
	"github.com/millrace/millrace/internal/debug/failpoint"
)

// txnLogs gives the transaction coordinator access to the partitions of transactions. This file handles the partitions
// that this broker leads; transaction_calls.go forwards to other leaders.
type txnLogs struct {
	*Store
	groups *group.Coordinator
}

var _ txn.Logs = (*txnLogs)(nil)

// A txnWork is an operation on the partitions of a transaction: writing a marker, or making them durable.
type txnWork struct {
	Places []txn.Place
	Marker *txn.Marker `json:",omitempty"` // the marker to write; nil: only make the logs durable
	// Tickets is empty, or has one result of [txnLogs.tickets] per place. With a ticket, a delayed marker is not
	// written if the partition has received a newer marker in the meantime.
	Tickets []ticket `json:",omitempty"`
	Known   int64    // the coordinator's metadata offset, which the receiver must have reached
}

// Flush implements [txn.Logs].
func (l *txnLogs) Flush(ctx context.Context, partitions []txn.Partition) ([]int64, error) {
	places := make([]txn.Place, len(partitions))
	for i, p := range partitions {
		places[i].Partition = p
	}
	return l.atLeaders(ctx, txnWork{Places: places})
}

// Mark implements [txn.Logs].
func (l *txnLogs) Mark(ctx context.Context, m txn.Marker, places []txn.Place) error {
	_, err := l.atLeaders(ctx, txnWork{Places: places, Marker: &m})
	return err
}

// find returns a partition, or nil if it does not exist.
func (l *txnLogs) find(p txn.Partition) *topics.Partition {
	if t := l.Topics.Named(p.Topic); t != nil {
		return t.Partition(p.Index)
	}
	return nil
}

// work runs w on this broker, and waits until the in-sync replicas have caught up with the result. It returns the end
// offset of each log, or -1 for an empty or deleted one.
func (l *txnLogs) work(ctx context.Context, w txnWork) ([]int64, error) {
	ends, errs := make([]int64, len(w.Places)), make([]error, len(w.Places))
	parts := make([]*topics.Partition, len(w.Places))
	var due []topics.Sync
	for i, p := range w.Places {
		switch part := l.find(p.Partition); {
		case part == nil:
			ends[i] = -1 // so that no marker applies to a new topic with the same name
		case !part.Leads():
			errs[i] = topics.ErrNotLeader
		case w.Marker == nil:
			if parts[i], ends[i] = part, part.Log.LogEndOffset(); part.SecureIsDue() {
				due = append(due, topics.Sync{Part: part, End: ends[i], Err: &errs[i]})
			}
		default:
			var end int64
			if end, errs[i] = l.markOnce(ctx, part, &w, i); end > 0 && part.FlushIsDue() {
				due = append(due, topics.Sync{Part: part, End: end, Err: &errs[i]})
			}
			parts[i], ends[i] = part, part.Log.LogEndOffset()
		}
	}
	topics.SyncAll(ctx, due)
	for i, part := range parts {
		if part != nil && errs[i] == nil && l.Cluster != nil && !markersReplicated(part, w.Places[i].Before) {
			errs[i] = part.AwaitHighWatermark(ctx, ends[i])
		}
		if ends[i] == 0 {
			ends[i] = -1 // 0 would mean no limit in [txn.Place.Before], so a marker could end a later transaction
		}
		if errors.Is(errs[i], seglog.ErrClosed) && (l.Cluster == nil || l.find(w.Places[i].Partition) == nil) {
			errs[i] = nil // the topic was deleted
		}
	}
	return ends, errors.Join(errs...)
}

// markersReplicated reports whether all transactions that began before an offset have their marker on all in-sync
// replicas.
func markersReplicated(part *topics.Partition, before int64) bool {
	return before != 0 && part.KnowsHighWatermark() && part.Stable() >= before
}

// markOnce writes the marker of w for w.Places[i], unless the partition has a newer marker.
func (l *txnLogs) markOnce(ctx context.Context, part *topics.Partition, w *txnWork, i int) (end int64, err error) {
	p, marker := w.Places[i], markerAt(*w.Marker, w.Places[i])
	if i < len(w.Tickets) {
		if marker.Ticket = w.Tickets[i].Ticket; w.Tickets[i].LeaderEpoch != part.Epoch {
			return 0, topics.ErrNotLeader
		}
	}
	end, err = l.mark(ctx, part, marker)
	if errors.Is(err, seglog.ErrInvalidProducerEpoch) || errors.Is(err, seglog.ErrCoordinatorFenced) {
		l.Logger.Warn("a newer producer or coordinator has ended the transaction", "topic", p.Topic, "partition", p.Index, "err", err)
		return 0, nil
	}
	failpoint.Hit(failpoint.TxnMarker)
	return end, err
}

func markerAt(m txn.Marker, p txn.Place) seglog.Marker {
	return seglog.Marker{ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, CoordinatorEpoch: m.CoordinatorEpoch, Commit: m.Commit, Before: p.Before}
}

// mark writes one marker. Unless the returned offset is 0, the caller must flush the partition up to that offset.
func (l *txnLogs) mark(ctx context.Context, part *topics.Partition, m seglog.Marker) (end int64, err error) {
	if part.Topic.Name == OffsetsTopic {
		ticket := part.Log.Ticket(m.ProducerID)
		if err := l.endOffsets(ctx, part, m); err != nil || l.Cluster == nil || ticket != part.Log.Ticket(m.ProducerID) {
			return 0, err
		}
		// The group coordinator wrote no marker, because no group had offsets in the transaction. A marker is still
		// needed to fence late offset commits.
		m.Ticket = ticket
	}
	return part.EndTransaction(m)
}

// endOffsets ends a transaction in the group coordinator, which writes the marker if any group has offsets in the
// transaction.
func (l *txnLogs) endOffsets(ctx context.Context, part *topics.Partition, m seglog.Marker) error {
	t := machine.Transaction{ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, End: &machine.End{Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch}}
	for {
		if ends, err := part.Log.Ends(m); !ends || l.Cluster != nil && part.Gone() != nil {
			return cmp.Or(err, part.Gone())
		}
		code := l.groups.EndTransaction(ctx, part.Index, t)
		if code != machine.CodeLoading {
			return kerr.ErrorForCode(code)
		}
		if !machine.Pause(ctx, loadPause) {
			return ctx.Err()
		}
	}
}

// loadPause is the time between retries while the group coordinator is loading.
const loadPause = 10 * time.Millisecond

// Open implements [txn.Logs]. Only the coordinator of a single broker calls it.
func (l *txnLogs) Open() []txn.Open {
	var all []txn.Open
	for p := range l.Topics.Partitions() {
		if p.Topic.IsMirror() { // a mirror topic's transactions belong to the cluster that it copies
			continue
		}
		for _, o := range p.Log.OpenTransactions() {
			all = append(all, txn.Open{Partition: txn.Partition{Topic: p.Topic.Name, Index: p.Index}, ProducerID: o.ProducerID, ProducerEpoch: o.ProducerEpoch, First: o.First})
		}
	}
	return all
}
