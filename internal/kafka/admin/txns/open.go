// SPDX-License-Identifier: Apache-2.0

// Package txns finds the open transactions of a cluster and the records that they block, and aborts hanging ones.
package txns

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/kafka/admin/groups"
	"github.com/millrace/millrace/internal/kafka/watchdog"
)

// An Open is an open transaction in one partition. Consumers with read_committed cannot read past its offset.
type Open struct {
	Topic            string `json:"topic"`
	Partition        int32  `json:"partition"`
	Offset           int64  `json:"offset"`     // of its first record
	Waiting          int64  `json:"waiting"`    // records from there to the end of the partition
	LastWrite        int64  `json:"last_write"` // ms since the Unix epoch
	ProducerID       int64  `json:"producer_id"`
	ProducerEpoch    int16  `json:"producer_epoch"`
	CoordinatorEpoch int32  `json:"coordinator_epoch"`

	// TransactionalID identifies the transaction's owner. If it is empty, the transaction is hanging: its coordinator
	// does not know of it, and will never end it.
	TransactionalID string `json:"transactional_id"`
}

// Hangs reports whether no coordinator knows of the transaction.
func (o *Open) Hangs() bool { return o.TransactionalID == "" }

// Find lists the open transactions of the given topics, or of all topics if none are given, sorted by partition and
// offset. It omits partitions without a leader.
func Find(ctx context.Context, adm *kadm.Client, topics ...string) ([]Open, error) {
	set := make(kadm.TopicsSet)
	meta, err := adm.Metadata(ctx, topics...)
	if err != nil {
		return nil, err
	}
	for _, t := range meta.Topics {
		if t.Err != nil {
			return nil, fmt.Errorf("topic %s: %w", t.Topic, t.Err)
		}
		for _, p := range t.Partitions {
			if p.Leader >= 0 {
				set.Add(t.Topic, p.Partition)
			}
		}
	}
	if len(set) == 0 {
		return nil, nil
	}
	producers, err := adm.DescribeProducers(ctx, set)
	if err != nil {
		return nil, err
	}
	var open []Open
	for _, p := range producers.SortedPartitions() {
		if p.Err != nil {
			return nil, fmt.Errorf("producers of %s:%d: %w", p.Topic, p.Partition, p.Err)
		}
		for _, d := range p.ActiveProducers.Sorted() {
			if d.CurrentTxnStartOffset >= 0 {
				open = append(open, Open{
					Topic: d.Topic, Partition: d.Partition, Offset: d.CurrentTxnStartOffset, LastWrite: d.LastTimestamp,
					ProducerID: d.ProducerID, ProducerEpoch: d.ProducerEpoch, CoordinatorEpoch: d.CoordinatorEpoch,
				})
			}
		}
	}
	if len(open) == 0 {
		return nil, nil
	}
	if err := addOwners(ctx, adm, open); err != nil {
		return nil, err
	}
	if err := addWaiting(ctx, adm, open); err != nil {
		return nil, err
	}
	slices.SortFunc(open, func(a, b Open) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	})
	return open, nil
}

// FindHanging lists the hanging transactions. It checks twice, because a transaction that has just ended may seem to
// hang.
func FindHanging(ctx context.Context, adm *kadm.Client, topics ...string) ([]Open, error) {
	hanging := []Open{}
	before, err := Find(ctx, adm, topics...)
	if err != nil || !slices.ContainsFunc(before, func(o Open) bool { return o.Hangs() }) {
		return hanging, err
	}
	now, err := Find(ctx, adm, topics...)
	for _, o := range now {
		if o.Hangs() && slices.ContainsFunc(before, func(b Open) bool { return b.Hangs() && b.same(&o) }) {
			hanging = append(hanging, o)
		}
	}
	return hanging, err
}

func (o *Open) same(b *Open) bool {
	return o.Topic == b.Topic && o.Partition == b.Partition && o.Offset == b.Offset && o.ProducerID == b.ProducerID
}

// addOwners sets the TransactionalID of each open transaction, if a coordinator lists its producer and its partition.
func addOwners(ctx context.Context, adm *kadm.Client, open []Open) error {
	ids := make([]int64, len(open))
	for i := range open {
		ids[i] = open[i].ProducerID
	}
	listed, err := watchdog.AskAll(ctx, func() (kadm.ListedTransactions, error) { return adm.ListTransactions(ctx, ids, nil) })
	if err != nil || len(listed) == 0 {
		return err
	}
	described, err := adm.DescribeTransactions(ctx, listed.TransactionalIDs()...)
	if err != nil {
		return err
	}
	for i := range open {
		for _, t := range described {
			if t.Err == nil && t.ProducerID == open[i].ProducerID && t.Topics.Lookup(open[i].Topic, open[i].Partition) {
				open[i].TransactionalID = t.TxnID
			}
		}
	}
	return nil
}

// addWaiting counts the records that each transaction blocks.
func addWaiting(ctx context.Context, adm *kadm.Client, open []Open) error {
	var topics []string
	for i := range open {
		topics = append(topics, open[i].Topic)
	}
	slices.Sort(topics)
	ends, err := adm.ListEndOffsets(ctx, slices.Compact(topics)...)
	if groups.ListingFailed(err) {
		return err
	}
	for i := range open {
		if end, ok := ends.Lookup(open[i].Topic, open[i].Partition); ok && end.Err == nil {
			open[i].Waiting = max(0, end.Offset-open[i].Offset)
		}
	}
	return nil
}

// Abort ends hanging transactions without their coordinator.
func Abort(ctx context.Context, adm *kadm.Client, hanging ...Open) error {
	for _, o := range hanging {
		set := make(kadm.TopicsSet)
		set.Add(o.Topic, o.Partition)
		responses, err := adm.WriteTxnMarkers(ctx, kadm.TxnMarkers{
			ProducerID: o.ProducerID, ProducerEpoch: o.ProducerEpoch, CoordinatorEpoch: max(0, o.CoordinatorEpoch), Topics: set,
		})
		if err != nil {
			return err
		}
		var failed error
		responses.EachPartition(func(p kadm.TxnMarkersPartitionResponse) { failed = cmp.Or(failed, p.Err) })
		if failed != nil {
			return fmt.Errorf("transaction at offset %d of %s:%d: %w", o.Offset, o.Topic, o.Partition, failed)
		}
	}
	return nil
}
