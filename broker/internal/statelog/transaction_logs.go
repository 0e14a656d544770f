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

// txnLogs are the partitions as the transaction coordinator sees them. This file has the work on those that this broker
// leads, transaction_calls.go the way to other leaders.
type txnLogs struct {
	*Store
	groups *group.Coordinator
}

var _ txn.Logs = (*txnLogs)(nil)

// A txnWork is done to the partitions of a transaction.
type txnWork struct {
	Places []txn.Place
	Marker *txn.Marker `json:",omitempty"` // is written; nil: the logs are made durable, and their ends returned
	// Tickets, if there are any, are those of [txnLogs.tickets] for the places. They keep the marker from being written
	// after another one.
	Tickets []ticket `json:",omitempty"`
	Known   int64    // the offset of the coordinator's metadata
}

// Flush is that of [txn.Logs].
func (l *txnLogs) Flush(ctx context.Context, partitions []txn.Partition) ([]int64, error) {
	places := make([]txn.Place, len(partitions))
	for i, p := range partitions {
		places[i].Partition = p
	}
	return l.atLeaders(ctx, txnWork{Places: places})
}

// Mark is that of [txn.Logs].
func (l *txnLogs) Mark(ctx context.Context, m txn.Marker, places []txn.Place) error {
	_, err := l.atLeaders(ctx, txnWork{Places: places, Marker: &m})
	return err
}

// find returns a partition, nil if it is gone.
func (l *txnLogs) find(p txn.Partition) *topics.Partition {
	if t := l.Topics.Named(p.Topic); t != nil {
		return t.Partition(p.Index)
	}
	return nil
}

// work does w here, and waits until the in-sync replicas have the logs as they are then. It returns where they end.
func (l *txnLogs) work(ctx context.Context, w txnWork) ([]int64, error) {
	ends, errs := make([]int64, len(w.Places)), make([]error, len(w.Places))
	parts := make([]*topics.Partition, len(w.Places))
	var due []topics.Sync
	for i, p := range w.Places {
		switch part := l.find(p.Partition); {
		case part == nil:
			ends[i] = -1 // no marker is for what takes its place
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
		if part != nil && errs[i] == nil && l.Cluster != nil && !endedForGood(part, w.Places[i].Before) {
			errs[i] = part.AwaitHighWatermark(ctx, ends[i])
		}
		if ends[i] == 0 {
			ends[i] = -1 // as Before, 0 would let a repeated marker end a later transaction
		}
		if errors.Is(errs[i], seglog.ErrClosed) && (l.Cluster == nil || l.find(w.Places[i].Partition) == nil) {
			errs[i] = nil // the topic was deleted
		}
	}
	return ends, errors.Join(errs...)
}

// endedForGood reports whether all transactions that began before an offset have their marker on all in-sync replicas.
func endedForGood(part *topics.Partition, before int64) bool {
	return before != 0 && part.KnowsHighWatermark() && part.Stable() >= before
}

// markOnce is mark for the marker of w and its place i, unless a newer one is there.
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

// mark writes one marker. Unless end is 0, the caller flushes the partition up to there.
func (l *txnLogs) mark(ctx context.Context, part *topics.Partition, m seglog.Marker) (end int64, err error) {
	if part.Topic.Name == OffsetsTopic {
		ticket := part.Log.Ticket(m.ProducerID)
		if err := l.endOffsets(ctx, part, m); err != nil || l.Cluster == nil || ticket != part.Log.Ticket(m.ProducerID) {
			return 0, err
		}
		m.Ticket = ticket // no group had offsets of it, but the marker must fence late ones
	}
	return part.EndTransaction(m)
}

// endOffsets has the group coordinator end a transaction, which writes the marker if a group has offsets of it.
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

// loadPause is the time between two questions to a group coordinator that loads.
const loadPause = 10 * time.Millisecond

// Open is that of [txn.Logs]. Only the coordinator of a single broker calls it.
func (l *txnLogs) Open() []txn.Open {
	var all []txn.Open
	for p := range l.Topics.Partitions() {
		if p.Topic.IsMirror() { // its transactions are the source's
			continue
		}
		for _, o := range p.Log.OpenTransactions() {
			all = append(all, txn.Open{Partition: txn.Partition{Topic: p.Topic.Name, Index: p.Index}, ProducerID: o.ProducerID, ProducerEpoch: o.ProducerEpoch, First: o.First})
		}
	}
	return all
}
