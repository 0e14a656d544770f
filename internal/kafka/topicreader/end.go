// SPDX-License-Identifier: Apache-2.0

package topicreader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Bound selects one of the two end offsets of a partition. Its values are the protocol's isolation levels.
type Bound int8

const (
	// HighWatermark is the offset after all acknowledged records, including the records of open transactions.
	HighWatermark Bound = iota
	// LastStable is the offset of the first open transaction, if there is one.
	LastStable
)

// End returns the end offset of partition 0 of a topic as of the call. It does not retry.
//
// Asking one broker is not enough: a leader that is cut off from the cluster does not know that it was replaced, and
// serves an old log. So End asks every live replica, and names the leader epoch that it knows. If one of them has
// become the leader since, it rejects that epoch, and End fails.
func End(ctx context.Context, client *kgo.Client, topic string, bound Bound) (int64, error) {
	t, live, err := describe(ctx, client, topic)
	if err != nil {
		return 0, fmt.Errorf("find the end of topic %s: %w", topic, err)
	}
	p, end := t.Partitions[0], int64(0)
	for _, id := range p.Replicas {
		if id != p.Leader && !slices.Contains(live, id) {
			continue
		}
		offset, err := listEnd(ctx, client.Broker(int(id)), topic, p.LeaderEpoch, bound)
		_, rejected := errors.AsType[*kerr.Error](err)
		switch leads := id == p.Leader || errors.Is(err, kerr.FencedLeaderEpoch) || errors.Is(err, kerr.OffsetNotAvailable); {
		case err == nil:
			end = max(end, offset)
		case leads || !rejected:
			return 0, fmt.Errorf("ask broker %d for the end of topic %s: %w", id, topic, err)
		}
	}
	return end, nil
}

// describe returns the metadata of a topic, with sorted partitions, and the live brokers. It fails if partition 0 has
// no leader.
func describe(ctx context.Context, client *kgo.Client, topic string) (t kmsg.MetadataResponseTopic, live []int32, _ error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return t, nil, err
	}
	if len(resp.Topics) != 1 {
		return t, nil, kerr.UnknownTopicOrPartition
	}
	t = resp.Topics[0]
	slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	switch {
	case t.ErrorCode != 0:
		return t, nil, kerr.ErrorForCode(t.ErrorCode)
	case len(t.Partitions) == 0 || t.Partitions[0].Leader < 0:
		return t, nil, kerr.LeaderNotAvailable
	}
	for _, b := range resp.Brokers {
		live = append(live, b.NodeID)
	}
	return t, live, nil
}

func listEnd(ctx context.Context, broker *kgo.Broker, topic string, epoch int32, bound Bound) (int64, error) {
	const latest = -1
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.CurrentLeaderEpoch, p.Timestamp = epoch, latest
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = int8(bound)
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, kerr.OffsetNotAvailable
	}
	listed := resp.Topics[0].Partitions[0]
	return listed.Offset, kerr.ErrorForCode(listed.ErrorCode)
}
