// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/zerocopy"
	"github.com/millrace/millrace/internal/sys/backoff"
)

const (
	fetchBytes          = 16 << 20
	fetchPartitionBytes = 1 << 20
	fetchPause          = 200 * time.Millisecond // after a fetch that failed or brought nothing
)

// read passes every committed record in the given offset ranges to a callback, in offset order within a partition. It
// returns nil only once it has passed the end of every range, so it waits for a transaction that is open within one.
//
// It sends fetch requests itself, because a franz-go consumer can't tell a silent broker from offsets that are aborted
// or compacted away.
func (c *Cluster) read(ctx context.Context, topic string, spans map[int32]span, each func(*kgo.Record)) error {
	r := reading{c.client, topic, maps.Clone(spans), each, false}
	maps.DeleteFunc(r.left, func(_ int32, in span) bool { return in.from >= in.to })
	for len(r.left) > 0 {
		r.advanced = false
		topics, err := c.adm.ListTopicsWithInternal(ctx, topic)
		if err == nil {
			err = r.round(ctx, topics[topic])
		}
		if _, ok := errors.AsType[unreadable](err); ok {
			return err
		}
		if !r.advanced && backoff.Sleep(ctx, fetchPause) != nil {
			return fmt.Errorf("read topic %q: %w", topic, errors.Join(ctx.Err(), err))
		}
	}
	return nil
}

// An unreadable is an error that another fetch would meet again.
type unreadable struct{ error }

func (u unreadable) Unwrap() error { return u.error }

// A reading is the state of one call of read.
type reading struct {
	client   *kgo.Client
	topic    string
	left     map[int32]span // has no empty ranges
	each     func(*kgo.Record)
	advanced bool // in this round
}

// round fetches once from each leader of the partitions that are left.
func (r *reading) round(ctx context.Context, t kadm.TopicDetail) error {
	if t.Err != nil {
		return unreadable{fmt.Errorf("topic %q: %w", r.topic, t.Err)}
	}
	var errs []error
	byLeader := map[int32][]kmsg.FetchRequestTopicPartition{}
	for number, in := range r.left {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = number, in.from, fetchPartitionBytes
		if known, ok := t.Partitions[number]; ok && known.Leader >= 0 {
			byLeader[known.Leader] = append(byLeader[known.Leader], p)
		} else {
			errs = append(errs, fmt.Errorf("partition %d has no leader", number))
		}
	}
	for leader, partitions := range byLeader {
		req := kmsg.NewPtrFetchRequest()
		req.ReplicaID, req.IsolationLevel, req.MaxBytes = -1, 1, fetchBytes
		req.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic, TopicID: t.ID, Partitions: partitions}}
		resp, err := zerocopy.FetchBy(ctx, r.client.Broker(int(leader)).Request, req)
		if err == nil {
			err = r.take(resp)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// take passes the records of a response on, and moves the ranges past them.
func (r *reading) take(resp *kmsg.FetchResponse) error {
	errs := []error{kerr.ErrorForCode(resp.ErrorCode)}
	codecs := decompress.Of(r.client).Fetch()
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			errs = append(errs, r.takePartition(&t.Partitions[i], codecs))
		}
	}
	return errors.Join(errs...)
}

func (r *reading) takePartition(raw *kmsg.FetchResponseTopicPartition, codecs kgo.Decompressor) error {
	in, ok := r.left[raw.Partition]
	if !ok {
		return nil
	}
	options := kgo.ProcessFetchPartitionOpts{Topic: r.topic, Partition: raw.Partition, Offset: in.from, IsolationLevel: kgo.ReadCommitted()}
	fetched, next := kgo.ProcessFetchPartition(options, raw, codecs, nil)
	for _, record := range fetched.Records {
		if record.Offset < in.to {
			r.each(record)
		}
	}
	r.advanced = r.advanced || next > in.from
	if next >= in.to {
		delete(r.left, raw.Partition)
		return nil
	}
	r.left[raw.Partition] = span{next, in.to}
	if fetched.Err == nil || errors.Is(fetched.Err, decompress.ErrPostponed) {
		return nil
	}
	err := fmt.Errorf("read partition %d of topic %q at offset %d: %w", raw.Partition, r.topic, next, fetched.Err)
	if kerr.IsRetriable(fetched.Err) {
		return err
	}
	return unreadable{err}
}
