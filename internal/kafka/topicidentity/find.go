// SPDX-License-Identifier: Apache-2.0

package topicidentity

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/zerocopy"
)

// leaderAge is how long cached metadata is reused, so that the checks of a topic's partitions share one request.
const leaderAge = time.Second

// Find fetches the record at one offset of a partition. It does not retry; [kerr.IsRetriable] reports whether a retry
// may succeed.
func Find(ctx context.Context, client *kgo.Client, topic string, partition int32, offset int64) (Finding, error) {
	f, err := place{client, topic, partition}.find(ctx, offset)
	if err != nil {
		return f, fmt.Errorf("read offset %d of %s-%d: %w", offset, topic, partition, clientconfig.Needs("READ", err))
	}
	return f, nil
}

// First returns the witness (offset and checksum) of the first record at or after offset in a fetch response. It also
// returns the offset that follows the response's last batch.
func First(client *kgo.Client, fetched *kmsg.FetchResponseTopicPartition, offset int64) (_ Record, next int64, _ error) {
	opts := kgo.ProcessFetchPartitionOpts{Offset: offset, KeepControlRecords: true, IsolationLevel: kgo.ReadUncommitted()}
	got, next := kgo.ProcessFetchPartition(opts, fetched, decompress.Of(client).Fetch(), nil)
	if len(got.Records) == 0 {
		return Record{}, next, got.Err
	}
	return OfFetched(got.Records[0]), next, nil
}

type place struct {
	client    *kgo.Client
	topic     string
	partition int32
}

func (p place) find(ctx context.Context, offset int64) (Finding, error) {
	fetched, err := p.fetch(ctx, offset)
	if err != nil {
		return Finding{}, err
	}
	switch first, next, err := First(p.client, fetched, offset); {
	case err != nil && !errors.Is(err, kerr.OffsetOutOfRange):
		return Finding{}, err
	case !first.IsZero() && first.Offset == offset:
		return Finding{Present, first}, nil
	case next > offset:
		return Finding{Status: Compacted}, nil
	}
	const earliest, latest = -2, -1
	if start, err := p.list(ctx, earliest); err != nil || offset < start {
		return Finding{Status: Deleted}, err
	}
	if end, err := p.list(ctx, latest); err != nil || offset >= end {
		return Finding{Status: Beyond}, err
	}
	return Finding{}, kerr.OffsetNotAvailable // throttled, for example
}

// fetch requests the single batch that contains offset, or the next one.
func (p place) fetch(ctx context.Context, offset int64) (*kmsg.FetchResponseTopicPartition, error) {
	leader, err := p.leader(ctx)
	if err != nil {
		return nil, err
	}
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = p.partition, offset, 1
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxBytes = -1, 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	resp, err := zerocopy.FetchBy(ctx, leader.RetriableRequest, req)
	switch {
	case err != nil:
		return nil, err
	case resp.ErrorCode != 0:
		return nil, kerr.ErrorForCode(resp.ErrorCode)
	case len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1:
		return nil, kerr.OffsetNotAvailable
	}
	return &resp.Topics[0].Partitions[0], nil
}

func (p place) leader(ctx context.Context) (*kgo.Broker, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &p.topic}}
	resp, err := p.client.RequestCachedMetadata(ctx, req, leaderAge)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return nil, err
		}
		for _, part := range t.Partitions {
			if part.Partition == p.partition && part.Leader >= 0 {
				return p.client.Broker(int(part.Leader)), nil
			}
		}
	}
	return nil, kerr.LeaderNotAvailable
}

// list returns the offset of a timestamp.
func (p place) list(ctx context.Context, timestamp int64) (int64, error) {
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition, part.Timestamp = p.partition, timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}}}
	resp, err := req.RequestWith(ctx, p.client)
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, kerr.OffsetNotAvailable
	}
	listed := resp.Topics[0].Partitions[0]
	return listed.Offset, kerr.ErrorForCode(listed.ErrorCode)
}
