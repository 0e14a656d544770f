// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/access"
	"github.com/millrace/millrace/mirror/internal/repack"
)

const (
	// fetchBytes and partitionBytes bound an answer, unless its first batch is larger.
	fetchBytes, partitionBytes = 4 << 20, 1 << 20
	// worthFetching is what a broker gathers before it answers ahead of time.
	worthFetching = 256 << 10
)

func newFetch(waitMs, minBytes int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.IsolationLevel, req.SessionEpoch = waitMs, minBytes, fetchBytes, 1, -1
	return req
}

func fetchOf(partition int32, from leader, offset int64, lastEpoch int32) kmsg.FetchRequestTopicPartition {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.LastFetchedEpoch, p.PartitionMaxBytes = partition, from.epoch, offset, lastEpoch, partitionBytes
	return p
}

// A fetch is one request to a broker of the source. Its goroutine owns it until it hands it to the copier.
type fetch struct {
	node  int32
	asked []*asked
	err   error
}

// An asked is a partition in a fetch.
type asked struct {
	lane      *lane // only the copier looks into it
	turn      int   // the lane's
	route     *route
	partition int32
	offset    int64
	lastEpoch int32
	hurry     bool

	// The answer.
	repack.Fetched
	logStart, stable int64
	outside          bool // the offset is not in the source's log, which ends at Next
	diverged         bool // from Next on the log is another than the one that was read
	err              error
}

func (f *flow) fetch(ctx context.Context, r *fetch) {
	req := newFetch(int32(max(min(f.CommitInterval.Milliseconds()/2, 500), 1)), worthFetching)
	type name struct {
		topic     string
		id        [16]byte
		partition int32
	}
	byName := map[name]*asked{}
	for i, a := range r.asked {
		if i == 0 || a.route != r.asked[i-1].route {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: a.route.topic, TopicID: a.route.from.id})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, fetchOf(a.partition, a.route.from.leader(a.partition), a.offset, a.lastEpoch))
		// An answer has either the name or the id.
		byName[name{topic: t.Topic, partition: a.partition}], byName[name{id: t.TopicID, partition: a.partition}] = a, a
		a.err = kerr.UnknownTopicOrPartition
	}
	resp, err := req.RequestWith(ctx, f.source.client.Broker(int(r.node)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if r.err = err; err != nil {
		return
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			if a := byName[name{t.Topic, t.TopicID, t.Partitions[i].Partition}]; a != nil {
				a.err = f.read(ctx, a, &t.Partitions[i])
			}
		}
	}
}

func (f *flow) read(ctx context.Context, a *asked, answer *kmsg.FetchResponseTopicPartition) (err error) {
	a.logStart, a.stable = answer.LogStartOffset, answer.LastStableOffset
	switch {
	case answer.ErrorCode == kerr.OffsetOutOfRange.Code:
		a.outside = true
		if a.logStart, a.Next, err = f.source.bounds(ctx, a.route.topic, a.partition); err != nil {
			return fmt.Errorf("%w: ask where the log begins: %w", kerr.OffsetNotAvailable, err)
		}
	case answer.ErrorCode != 0:
		return access.Needs("READ", kerr.ErrorForCode(answer.ErrorCode))
	case answer.DivergingEpoch.EndOffset >= 0:
		a.diverged, a.Next = true, answer.DivergingEpoch.EndOffset
	default:
		rules := a.route.rules
		rules.Hurry = a.hurry
		a.Fetched, err = repack.Cut(answer, a.offset, rules)
	}
	return err
}
