// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Committed implements [Cluster]. It returns stable offsets, waiting for open transactions (KIP-447).
func (k *Kafka) Committed(ctx context.Context, parts []Partition) (map[Partition]Position, error) {
	return k.committed(ctx, parts, true)
}

// LastCommitted implements [Cluster].
func (k *Kafka) LastCommitted(ctx context.Context, parts []Partition) (map[Partition]Position, error) {
	return k.committed(ctx, parts, false)
}

// committed is fetchOffsets with retries.
func (k *Kafka) committed(ctx context.Context, parts []Partition, stable bool) (found map[Partition]Position, _ error) {
	err := retrying(ctx, func() (err error) {
		found, err = k.fetchOffsets(ctx, parts, stable)
		return err
	})
	return found, err
}

// fetchOffsets sends one OffsetFetch request. If parts is empty, it fetches the offsets of all partitions.
func (k *Kafka) fetchOffsets(ctx context.Context, parts []Partition, stable bool) (map[Partition]Position, error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = stable
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = k.cfg.Group
	req.Group = k.cfg.Group
	for topic, parts := range byTopic(set(parts)) {
		gt, t := kmsg.NewOffsetFetchRequestGroupTopic(), kmsg.NewOffsetFetchRequestTopic()
		gt.Topic, t.Topic = topic, topic
		for _, p := range parts {
			gt.Partitions = append(gt.Partitions, p.Num)
			t.Partitions = append(t.Partitions, p.Num)
		}
		g.Topics = append(g.Topics, gt)
		req.Topics = append(req.Topics, t)
	}
	req.Groups = append(req.Groups, g) // req has the pre-v8 fields too; franz-go sends what the broker supports
	resp, err := req.RequestWith(ctx, requestor{k.main})
	if err != nil {
		return nil, fmt.Errorf("fetch committed offsets: %w", err)
	}
	found := make(map[Partition]Position, len(parts))
	add := func(topic string, num int32, code int16, offset int64, epoch int32, metadata *string) error {
		if err := kerr.ErrorForCode(code); err != nil {
			return fmt.Errorf("fetch the committed offset of %s-%d: %w", topic, num, err)
		}
		if offset >= 0 {
			pos := Position{Offset: offset, Epoch: epoch}
			if metadata != nil {
				pos.Metadata = *metadata
			}
			found[Partition{Topic: topic, Num: num}] = pos
		}
		return nil
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, fmt.Errorf("fetch committed offsets: %w", err)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := add(t.Topic, p.Partition, p.ErrorCode, p.Offset, p.LeaderEpoch, p.Metadata); err != nil {
				return nil, err
			}
		}
	}
	for _, g := range resp.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
			return nil, fmt.Errorf("fetch committed offsets: %w", err)
		}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if err := add(t.Topic, p.Partition, p.ErrorCode, p.Offset, p.LeaderEpoch, p.Metadata); err != nil {
					return nil, err
				}
			}
		}
	}
	return found, nil
}

// Ranges implements [Cluster].
func (k *Kafka) Ranges(ctx context.Context, parts []Partition) (map[Partition]Range, error) {
	starts, err := k.listOffsets(ctx, parts, -2)
	if err != nil {
		return nil, err
	}
	ends, err := k.listOffsets(ctx, parts, -1)
	if err != nil {
		return nil, err
	}
	ranges := make(map[Partition]Range, len(parts))
	for _, p := range parts {
		ranges[p] = Range{starts[p].Offset, ends[p].Offset}
	}
	return ranges, nil
}

// Since implements [Cluster].
func (k *Kafka) Since(ctx context.Context, p Partition, ms int64) (Position, error) {
	found, err := k.listOffsets(ctx, []Partition{p}, ms)
	return found[p], err
}

// begin is the default of MemberConfig.Begin. It returns each partition's committed offset, or else its log start.
func (k *Kafka) begin(ctx context.Context, parts []Partition) map[Partition]Position {
	for try := 1; ; try++ {
		at, err := k.Committed(ctx, parts)
		for _, p := range parts {
			if _, ok := at[p]; !ok && err == nil {
				at[p], err = k.start(ctx, p, Position{})
			}
		}
		if err == nil || wait(ctx, try) != nil {
			return at
		}
	}
}

// start is the default of MemberConfig.Gone, which replaces an offset that is out of range. It returns the log start.
func (k *Kafka) start(ctx context.Context, p Partition, _ Position) (Position, error) {
	found, err := k.listOffsets(ctx, []Partition{p}, -2)
	return Position{Offset: found[p].Offset, Epoch: -1}, err
}

// Ends implements [Cluster].
func (k *Kafka) Ends(ctx context.Context, parts []Partition) (map[Partition]Position, error) {
	return k.listOffsets(ctx, parts, -1)
}

// HighWatermarks implements [Cluster].
func (k *Kafka) HighWatermarks(ctx context.Context, parts []Partition) (map[Partition]int64, error) {
	found, err := k.offsetsAt(ctx, parts, -1, false)
	ends := make(map[Partition]int64, len(found))
	for p, at := range found {
		ends[p] = at.Offset
	}
	return ends, err
}

// Settled implements [Cluster].
func (k *Kafka) Settled(ctx context.Context, parts []Partition, waits func(open []Partition)) (map[Partition]Position, error) {
	written, err := k.offsetsAt(ctx, parts, -1, false)
	if err != nil {
		return nil, err
	}
	for open, try := parts, 1; ; try++ {
		stable, err := k.Ends(ctx, open)
		if err != nil {
			return nil, err
		}
		open = slices.DeleteFunc(slices.Clone(open), func(p Partition) bool { return stable[p].Offset >= written[p].Offset })
		if len(open) == 0 {
			return written, nil
		}
		if try == 1 && waits != nil {
			waits(open)
		}
		if err := txnBackoff.Wait(ctx, try); err != nil {
			return nil, err
		}
	}
}

// listOffsets lists offsets with the read_committed isolation level.
func (k *Kafka) listOffsets(ctx context.Context, parts []Partition, at int64) (map[Partition]Position, error) {
	return k.offsetsAt(ctx, parts, at, true)
}

func (k *Kafka) offsetsAt(ctx context.Context, parts []Partition, at int64, committed bool) (map[Partition]Position, error) {
	found := make(map[Partition]Position, len(parts))
	left := set(parts)
	for try := 1; len(left) > 0; try++ {
		if try > 1 {
			if err := wait(ctx, try-1); err != nil {
				return nil, err
			}
		}
		req := kmsg.NewPtrListOffsetsRequest()
		req.ReplicaID = -1
		if committed {
			req.IsolationLevel = 1 // the end is the last stable offset
		}
		for topic, parts := range byTopic(left) {
			t := kmsg.NewListOffsetsRequestTopic()
			t.Topic = topic
			for _, p := range parts {
				rp := kmsg.NewListOffsetsRequestTopicPartition()
				rp.Partition, rp.Timestamp = p.Num, at
				t.Partitions = append(t.Partitions, rp)
			}
			req.Topics = append(req.Topics, t)
		}
		resp, err := req.RequestWith(ctx, requestor{k.main})
		if err != nil {
			return nil, fmt.Errorf("list offsets: %w", err)
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err := kerr.ErrorForCode(p.ErrorCode)
				if kerr.IsRetriable(err) {
					continue
				}
				if err != nil {
					return nil, fmt.Errorf("list offsets of %s-%d: %w", t.Topic, p.Partition, err)
				}
				found[Partition{Topic: t.Topic, Num: p.Partition}] = Position{Offset: p.Offset, Epoch: p.LeaderEpoch}
				delete(left, Partition{Topic: t.Topic, Num: p.Partition})
			}
		}
	}
	return found, nil
}

// EpochEnd implements [Cluster].
func (k *Kafka) EpochEnd(ctx context.Context, p Partition, epoch int32) (Position, error) {
	for try := 1; ; try++ {
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		req.ReplicaID = -1
		t := kmsg.NewOffsetForLeaderEpochRequestTopic()
		t.Topic = p.Topic
		rp := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		rp.Partition, rp.CurrentLeaderEpoch, rp.LeaderEpoch = p.Num, -1, epoch
		t.Partitions = append(t.Partitions, rp)
		req.Topics = append(req.Topics, t)
		resp, err := req.RequestWith(ctx, requestor{k.main})
		if err != nil {
			return Position{}, fmt.Errorf("ask for the end of epoch %d of %s: %w", epoch, p, err)
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return Position{}, fmt.Errorf("ask for the end of epoch %d of %s: the response omits the partition", epoch, p)
		}
		end := resp.Topics[0].Partitions[0]
		err = kerr.ErrorForCode(end.ErrorCode)
		if err == nil {
			return Position{Offset: end.EndOffset, Epoch: end.LeaderEpoch}, nil
		}
		if !kerr.IsRetriable(err) {
			return Position{}, fmt.Errorf("ask for the end of epoch %d of %s: %w", epoch, p, err)
		}
		if err := wait(ctx, try); err != nil {
			return Position{}, err
		}
	}
}

func set(parts []Partition) map[Partition]struct{} {
	m := make(map[Partition]struct{}, len(parts))
	for _, p := range parts {
		m[p] = struct{}{}
	}
	return m
}
