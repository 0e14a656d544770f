// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/kafka/zerocopy"
	"github.com/millrace/millrace/internal/sys/parallel"
	"github.com/millrace/millrace/mirror/internal/ledger"
	"github.com/millrace/millrace/mirror/internal/repack"
)

const (
	// fetchBytes and partitionBytes bound an answer, unless its first batch is larger. A partition's part leaves room
	// for headers in a merged batch: what spills over costs a request of its own.
	fetchBytes, partitionBytes = 6 << 20, 960 << 10
	// worthFetching is what a broker gathers before it answers ahead of time.
	worthFetching = 256 << 10
)

func newFetch(waitMs, minBytes int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.IsolationLevel, req.SessionEpoch = waitMs, minBytes, fetchBytes, 1, -1
	return req
}

func fetchOf(partition int32, from leader, offset int64) kmsg.FetchRequestTopicPartition {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = partition, from.epoch, offset, partitionBytes
	return p
}

// A fetch is one request to a broker of the source. Its goroutine owns it until it hands it to the copier.
type fetch struct {
	node   int32
	asked  []*asked
	answer *zerocopy.Response // their batches may point into it
	err    error
}

// An asked is a partition in a fetch.
type asked struct {
	lane      *lane // only the copier looks into it
	turn      int   // the lane's
	route     *route
	partition int32
	offset    int64
	lastEpoch int32 // of the offset before, if the leader is to be asked whether it has the same log; else -1
	hurry     bool

	witness    topicidentity.Record // the lane's
	witnessDue bool

	// The answer.
	repack.Fetched
	logStart, stable int64
	outside          bool // the offset is not in the source's log, which ends at Next
	diverged         bool // from Next on the log is another than the one that was read
	replaced         bool // the topic is not the one of the witness
	newWitness       topicidentity.Record
	err              error
}

// compareLogs asks a new leader where the epochs that were read last end in its log (KIP-320). After an unclean election
// it may have other records at offsets that were copied.
func (f *flow) compareLogs(ctx context.Context, r *fetch) error {
	req, byKey := kmsg.NewPtrOffsetForLeaderEpochRequest(), map[ledger.Key]*asked{}
	req.ReplicaID = -1
	byTopic := map[string][]kmsg.OffsetForLeaderEpochRequestTopicPartition{}
	for _, a := range r.asked {
		if a.lastEpoch >= 0 {
			byKey[ledger.Key{Topic: a.route.topic, Partition: a.partition}] = a
			byTopic[a.route.topic] = append(byTopic[a.route.topic], kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: a.partition, CurrentLeaderEpoch: a.route.from.leader(a.partition).epoch, LeaderEpoch: a.lastEpoch,
			})
		}
	}
	for topic, partitions := range byTopic {
		req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic, Partitions: partitions})
	}
	if len(req.Topics) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, f.source.client.Broker(int(r.node)))
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if a := byKey[ledger.Key{Topic: t.Topic, Partition: p.Partition}]; a != nil {
				a.err, a.Next = kerr.ErrorForCode(p.ErrorCode), p.EndOffset
				a.diverged = a.err == nil && p.EndOffset >= 0 && p.EndOffset < a.offset
			}
		}
	}
	return nil
}

func (f *flow) fetch(ctx context.Context, r *fetch) {
	if r.err = f.compareLogs(ctx, r); r.err != nil {
		return
	}
	req := newFetch(int32(max(min(f.CommitInterval.Milliseconds()/2, 500), 1)), worthFetching)
	type name struct {
		topic     string
		id        [16]byte
		partition int32
	}
	byName := map[name]*asked{}
	for _, a := range r.asked {
		if a.diverged || a.err != nil {
			continue
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != a.route.topic {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: a.route.topic, TopicID: a.route.from.id})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, fetchOf(a.partition, a.route.from.leader(a.partition), a.offset))
		// An answer has either the name or the id.
		byName[name{topic: t.Topic, partition: a.partition}], byName[name{id: t.TopicID, partition: a.partition}] = a, a
		a.err = kerr.UnknownTopicOrPartition
	}
	if len(req.Topics) == 0 {
		return
	}
	resp, err := f.source.client.Transport.Fetch(ctx, f.source.client.Broker(int(r.node)), req)
	if r.answer = resp; err == nil {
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
	f.checkWitnesses(ctx, r)
}

// checkWitnesses looks for the old witnesses of the partitions that have a new one. That comes after the fetch, so an
// old witness that holds also vouches for the fetched records.
func (f *flow) checkWitnesses(ctx context.Context, r *fetch) {
	const atOnce = 16
	due := slices.DeleteFunc(slices.Clone(r.asked), func(a *asked) bool { return a.witness.IsZero() || a.newWitness.IsZero() })
	parallel.Each(len(due), atOnce, func(i int) {
		a := due[i]
		found, err := topicidentity.Find(ctx, f.source.client.Client, a.route.topic, a.partition, a.witness.Offset)
		if a.replaced = found.Refutes(a.witness); err != nil {
			a.err = fmt.Errorf("%w: %w", kerr.OffsetNotAvailable, err) // the records are fetched again
		}
	})
}

func (f *flow) read(ctx context.Context, a *asked, answer *kmsg.FetchResponseTopicPartition) (err error) {
	a.logStart, a.stable = answer.LogStartOffset, answer.LastStableOffset
	switch {
	case answer.ErrorCode == kerr.OffsetOutOfRange.Code:
		a.outside = true
		if a.logStart, a.Next, err = f.source.bounds(ctx, a.route.topic, a.partition); err != nil {
			return fmt.Errorf("%w: fetch the log start offset: %w", kerr.OffsetNotAvailable, err)
		}
	case answer.ErrorCode != 0:
		return clientconfig.Needs("READ", kerr.ErrorForCode(answer.ErrorCode))
	default:
		rules := a.route.rules
		rules.Hurry = a.hurry
		a.Fetched, err = repack.Cut(answer, a.offset, rules)
		if a.witnessDue && err == nil {
			a.newWitness, _, err = topicidentity.First(f.source.client.Client, answer, a.offset)
		}
	}
	return err
}
