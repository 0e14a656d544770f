// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/topicreader"
	"github.com/millrace/millrace/internal/kafka/zerocopy"
)

// A tail follows one of the mirror's own topics, and builds a state of type S from the topic's committed records. It is
// not safe for concurrent use.
type tail[S any] struct {
	cluster *clusterClient
	topic   string
	apply   func(state *S, key, value []byte) error

	state  S
	exists bool
	id     [16]byte
	next   int64
}

// catchUp reads the topic up to the given bound, which is the high watermark or the last stable offset. If the topic
// does not exist, the state is empty.
func (t *tail[S]) catchUp(ctx context.Context, bound topicreader.Bound) error {
	until := int64(-1)
	err := retry(ctx, func() error {
		l, err := t.cluster.layout(ctx, t.topic)
		if err != nil {
			return err
		}
		topic, exists := l.topics[t.topic]
		if t.exists && topic.id != t.id {
			t.state, t.next = *new(S), 0
		}
		t.exists, t.id = exists, topic.id
		if exists && until < 0 {
			end, err := topicreader.End(ctx, t.cluster.client.Client, t.topic, bound)
			if err != nil {
				return asRetriable(err)
			}
			until = end
		}
		for wait := int32(0); exists; wait = 250 {
			fetched, err := t.fetch(ctx, topic.leader(0), wait)
			if err != nil || t.next >= until {
				return err
			}
			if fetched.HighWatermark < until {
				return explain(kerr.OffsetNotAvailable, new("the broker is a former leader"))
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read topic %s of %s: %w", t.topic, t.cluster.alias, clientconfig.Needs("READ", err))
	}
	return nil
}

func (t *tail[S]) fetch(ctx context.Context, from leader, waitMs int32) (*kmsg.FetchResponseTopicPartition, error) {
	if from.node < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	req := newFetch(waitMs, 1)
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.topic, TopicID: t.id, Partitions: []kmsg.FetchRequestTopicPartition{fetchOf(0, from, t.next)}}}
	resp, err := zerocopy.FetchBy(ctx, t.cluster.client.Broker(int(from.node)).Request, req)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, explain(kerr.UnknownTopicOrPartition, new("it is missing from the response"))
	}
	fetched := &resp.Topics[0].Partitions[0]
	if fetched.ErrorCode == kerr.OffsetOutOfRange.Code {
		start, _, err := t.cluster.bounds(ctx, t.topic, 0)
		if err != nil {
			return nil, err
		}
		t.state, t.next = *new(S), start
		return nil, kerr.OffsetNotAvailable // retriable: the next attempt reads from the log's start
	}
	if err := kerr.ErrorForCode(fetched.ErrorCode); err != nil {
		return nil, err
	}
	got, err := batch.Decode(fetched.RecordBatches, t.next, fetched.AbortedTransactions, decompress.Of(t.cluster.client.Client).Fetch())
	if err != nil && !errors.Is(err, decompress.ErrPostponed) {
		return nil, err
	}
	for _, r := range got.Records {
		if err := t.apply(&t.state, r.Key, r.Value); err != nil {
			return nil, fmt.Errorf("offset %d: %w", r.Offset, err)
		}
	}
	t.next = got.Next
	return fetched, nil
}

// bounds returns the log start offset and the high watermark of a partition.
func (s *clusterClient) bounds(ctx context.Context, topic string, partition int32) (start, end int64, err error) {
	var offsets [2]int64
	for i, which := range []int64{-2, -1} {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = partition, which
		req := kmsg.NewPtrListOffsetsRequest()
		req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
		resp, err := req.RequestWith(ctx, s.client)
		if err != nil {
			return 0, 0, err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return 0, 0, kerr.UnknownTopicOrPartition
		}
		if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != nil {
			return 0, 0, err
		}
		offsets[i] = resp.Topics[0].Partitions[0].Offset
	}
	return offsets[0], offsets[1], nil
}
