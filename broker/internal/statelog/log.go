// SPDX-License-Identifier: Apache-2.0

package statelog

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/debug/failpoint"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// A stateLog presents an internal topic as the log of its coordinator.
type stateLog struct{ topic *topics.Topic }

// A sharedLog is a stateLog in a cluster, where other brokers may lead its partitions.
type sharedLog struct{ stateLog }

var _ machine.Shared = sharedLog{}

// Append implements [machine.Log].
func (l stateLog) Append(ctx context.Context, p int32, recs []machine.Record) error {
	return appendRecords(ctx, l.topic.Partition(p), recs)
}

// Replay implements [machine.Log].
func (l stateLog) Replay(ctx context.Context, p int32, fn func(machine.Entry) error) error {
	return replayRecords(ctx, l.topic.Partition(p), fn)
}

// Term implements [machine.Shared].
func (l sharedLog) Term(p int32) (machine.Log, <-chan struct{}) {
	part := l.topic.Partition(p)
	if !part.Leads() {
		return nil, part.Replaced()
	}
	return termLog{part}, part.Replaced()
}

// A termLog is one partition of an internal topic in one leader epoch.
type termLog struct{ part *topics.Partition }

// Append implements [machine.Log].
func (l termLog) Append(ctx context.Context, _ int32, recs []machine.Record) error {
	return l.awaitStop(ctx, appendRecords(ctx, l.part, recs))
}

// Replay implements [machine.Log].
func (l termLog) Replay(ctx context.Context, _ int32, fn func(machine.Entry) error) error {
	return l.awaitStop(ctx, cmp.Or(replayRecords(ctx, l.part, fn), l.part.Gone()))
}

// awaitStop returns err. If the leader epoch has ended, it first waits until the state machine has noticed that and
// cancelled ctx, as [machine.Shared] requires.
func (l termLog) awaitStop(ctx context.Context, err error) error {
	if err != nil && l.part.Gone() != nil {
		<-ctx.Done()
	}
	return err
}

// appendRecords writes recs and waits until the high watermark has passed them. Consecutive records share a batch if
// they belong to the same transaction, or to none.
func appendRecords(ctx context.Context, part *topics.Partition, recs []machine.Record) (err error) {
	var end int64
	durable := false
	for len(recs) > 0 {
		n := 1
		for n < len(recs) && sameBatch(&recs[0], &recs[n]) {
			n++
		}
		if end, err = appendBatch(part, recs[:n]); err != nil {
			return fmt.Errorf("append to %s-%d: %w", part.Topic.Name, part.Index, err)
		}
		hitFailpoints(part.Topic.Name, recs[:n])
		for i := range recs[:n] {
			durable = durable || recs[i].Durable
		}
		recs = recs[n:]
	}
	failpoint.Hit(failpoint.OffsetsCommit)
	// The flush continues if the client disconnects, because the append cannot be undone.
	flush := part.Flush
	if durable {
		flush = part.Secure
	}
	if err := flush(context.WithoutCancel(ctx), end); err != nil {
		return fmt.Errorf("flush %s-%d: %w", part.Topic.Name, part.Index, err)
	}
	return part.AwaitHighWatermark(ctx, end)
}

// sameBatch reports whether two records may share a batch.
func sameBatch(a, b *machine.Record) bool {
	s, t := a.Transaction, b.Transaction
	if s == nil || t == nil {
		return s == t
	}
	return s.End == nil && t.End == nil && s.ProducerID == t.ProducerID && s.ProducerEpoch == t.ProducerEpoch
}

// appendBatch appends records that share a batch, and returns the offset after them.
func appendBatch(part *topics.Partition, recs []machine.Record) (int64, error) {
	t := recs[0].Transaction
	if t != nil && t.End != nil {
		return part.EndTransaction(markerOf(t))
	}
	now := time.Now().UnixMilli()
	batch := make([]seglog.Record, len(recs))
	for i, r := range recs {
		batch[i] = seglog.Record{Timestamp: now, Key: r.Key, Value: r.Value}
	}
	var opts []seglog.BatchOption
	if t != nil {
		opts = append(opts, seglog.InTransaction(t.ProducerID, t.ProducerEpoch))
	}
	built := seglog.OwnBatch(batch, opts...)
	a, err := part.Append(&built)
	return a.LastOffset + 1, err
}

func markerOf(t *machine.Transaction) seglog.Marker {
	return seglog.Marker{ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, CoordinatorEpoch: t.End.CoordinatorEpoch, Commit: t.End.Commit}
}

// replayBytes is how many bytes a replay reads at a time.
const replayBytes = 1 << 20

// replayRecords reads the whole partition.
func replayRecords(ctx context.Context, part *topics.Partition, fn func(machine.Entry) error) error {
	log := part.Log
	end := log.LogEndOffset()
	for at := log.LogStartOffset(); at < end; {
		r, err := log.Read(at, replayBytes, end, true)
		if err != nil {
			return fmt.Errorf("read %s-%d at %d: %w", part.Topic.Name, part.Index, at, err)
		}
		if r.NextOffset <= at { // a read must advance, even over the gaps that compaction leaves
			return fmt.Errorf("read %s-%d at %d: nothing before %d", part.Topic.Name, part.Index, at, end)
		}
		if err := eachEntry(r.Data, fn); err != nil {
			return fmt.Errorf("replay %s-%d from %d: %w", part.Topic.Name, part.Index, at, err)
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		at = r.NextOffset
	}
	return part.AwaitHighWatermark(ctx, end) // so that the coordinator serves no state that may still be lost
}

// eachEntry calls fn for the records of whole batches, markers included.
func eachEntry(data []byte, fn func(machine.Entry) error) error {
	for len(data) > 0 {
		h, err := seglog.ParseHeader(data)
		if err != nil {
			return err
		}
		if h.Length > len(data) {
			return seglog.ErrCorruptBatch
		}
		if err := eachEntryOfBatch(&h, data[:h.Length], fn); err != nil {
			return err
		}
		data = data[h.Length:]
	}
	return nil
}

func eachEntryOfBatch(h *recordbatch.Header, batch []byte, fn func(machine.Entry) error) error {
	var t *machine.Transaction
	if h.Transactional() {
		t = &machine.Transaction{ProducerID: h.ProducerID, ProducerEpoch: h.ProducerEpoch}
	}
	if h.Control() {
		m, ok := seglog.ParseMarker(h, batch)
		if !ok {
			return nil
		}
		t.End = &machine.End{Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch}
		return fn(machine.Entry{Record: machine.Record{Transaction: t}, Timestamp: h.MaxTimestamp})
	}
	return seglog.EachRecord(batch, func(r seglog.Record) error {
		return fn(machine.Entry{Record: machine.Record{Key: r.Key, Value: r.Value, Transaction: t}, Timestamp: r.Timestamp})
	})
}
