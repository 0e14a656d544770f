// SPDX-License-Identifier: Apache-2.0

// Package topicreader reads the committed records of a single-partition topic, such as those in which the schema
// registry and connector workers keep their state.
//
// It sends fetch requests itself, because a franz-go consumer can't detect that it has read everything: the last
// offsets may be aborted or compacted away.
package topicreader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/zerocopy"
)

// ErrLost means that records that were read from the topic have disappeared from it.
var ErrLost = errors.New("the topic was truncated or recreated")

const (
	fetchBytes = 8 << 20
	// longestBreak is the longest time between two reads after which a Reader can continue. After a longer time it
	// starts over, because compaction may have removed tombstones that it has not seen.
	longestBreak = time.Hour
	// leaderAge is how often the leader is looked up again. On Apache Kafka, a former leader that is cut off from the
	// cluster keeps responding, so no error would reveal the change.
	leaderAge = 5 * time.Second
)

// A Reader reads partition 0 of a topic. Only one goroutine may use it at a time.
type Reader struct {
	Client *kgo.Client
	Topic  string

	id       [16]byte
	leader   *kgo.Broker // nil: needs a lookup
	found    time.Time   // time of the last lookup
	epoch    int32       // of the last leader
	doubt    Doubt
	next     int64
	lastRead time.Time
}

// News is the result of one Read.
type News struct {
	Records []*kgo.Record
	Whole   bool  // Records begin at the start of the topic and replace all earlier ones
	End     int64 // all offsets below it have been read
}

// Read returns the records that were committed since the last successful call. A stale leader may lack the newest ones.
// To get them all, call the function [End], and then read until News.End has reached its result.
func (r *Reader) Read(ctx context.Context) (News, error) {
	news, err := r.read(ctx)
	if err != nil {
		r.leader = nil
		return News{}, fmt.Errorf("read topic %s: %w", r.Topic, err)
	}
	r.next, r.lastRead = news.End, time.Now().Round(0) // use the wall clock, which keeps running while the machine sleeps
	return news, nil
}

func (r *Reader) read(ctx context.Context) (News, error) {
	news := News{End: r.next, Whole: time.Since(r.lastRead) > longestBreak}
	if r.leader == nil || time.Since(r.found) > leaderAge {
		if err := r.findLeader(ctx); err != nil {
			return news, err
		}
	}
	if news.Whole {
		starts, err := kadm.NewClient(r.Client).ListStartOffsets(ctx, r.Topic)
		if err = errors.Join(err, starts.Error()); err != nil {
			return news, err
		}
		news.End = starts[r.Topic][0].Offset
	}
	for {
		raw, err := r.fetch(ctx, news.End)
		if err != nil {
			return news, err
		}
		opts := kgo.ProcessFetchPartitionOpts{Topic: r.Topic, Offset: news.End, IsolationLevel: kgo.ReadCommitted()}
		fetched, next := kgo.ProcessFetchPartition(opts, raw, decompress.Of(r.Client), nil)
		switch {
		case errors.Is(fetched.Err, kerr.OffsetOutOfRange) && !news.Whole:
			return news, ErrLost
		case fetched.Err != nil:
			return news, fetched.Err
		case next == news.End && next < raw.LastStableOffset: // throttled, for example
			return news, fmt.Errorf("no records at offset %d of %d: %w", next, raw.LastStableOffset, kerr.OffsetNotAvailable)
		}
		news.Records, news.End = append(news.Records, fetched.Records...), next
		if next >= raw.LastStableOffset {
			return news, nil
		}
	}
}

func (r *Reader) findLeader(ctx context.Context) error {
	t, _, err := describe(ctx, r.Client, r.Topic)
	if err != nil {
		return err
	}
	switch p := t.Partitions[0]; {
	case r.next > 0 && t.TopicID != r.id:
		return ErrLost
	case len(t.Partitions) != 1:
		return fmt.Errorf("it has %d partitions, and must have one", len(t.Partitions))
	case !r.doubt.Rejects(p.LeaderEpoch, r.epoch):
		r.id, r.leader, r.found, r.epoch = t.TopicID, r.Client.Broker(int(p.Leader)), time.Now(), p.LeaderEpoch
	case r.leader == nil:
		return kerr.LeaderNotAvailable
	}
	return nil
}

func (r *Reader) fetch(ctx context.Context, offset int64) (*kmsg.FetchResponseTopicPartition, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, fetchBytes
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.IsolationLevel, req.MaxBytes = -1, 1, fetchBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.Topic, TopicID: r.id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := zerocopy.FetchBy(ctx, r.leader.Request, req)
	switch {
	case err != nil:
		return nil, err
	case resp.ErrorCode != 0:
		return nil, kerr.ErrorForCode(resp.ErrorCode)
	case len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1:
		return nil, fmt.Errorf("the response lacks the partition: %w", kerr.OffsetNotAvailable)
	}
	return &resp.Topics[0].Partitions[0], nil
}
