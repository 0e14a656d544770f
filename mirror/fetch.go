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
	// fetchBytes limits a fetch response, and partitionBytes each partition in it. partitionBytes is a little under 1
	// MiB, the size of a produced batch. A partition's records then fit into one produce request even after the mirror
	// has added its header to them.
	fetchBytes, partitionBytes = 6 << 20, 960 << 10
	// worthFetching is the MinBytes of a fetch: with this much data, a broker responds before the wait time is over.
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

// A fetch is one request to a broker of the source. It belongs to the goroutine that sends the request, until that
// goroutine passes it to the copier.
type fetch struct {
	node       int32
	partitions []*fetchPartition
	response   *zerocopy.Response // the partitions' batches may point into it
	err        error
}

// A fetchPartition is one partition of a fetch: its request and its result.
type fetchPartition struct {
	state      *partitionState // only the copier's goroutine may dereference it
	generation int             // state.generation when the fetch started
	route      *route
	partition  int32
	offset     int64
	lastEpoch  int32 // the leader epoch of offset-1 if compareLogs must check it, or else -1
	merge      bool

	witness    topicidentity.Record // a copy of state.Witness; see checkWitnesses
	witnessDue bool

	// The result.
	repack.Fetched
	logStart, stable int64
	outside          bool // the offset is outside the source's log; Next is the log's end
	diverged         bool // from offset Next on, the source's log differs from what was read
	replaced         bool // the source topic was recreated; see checkWitnesses
	newWitness       topicidentity.Record
	err              error
}

// compareLogs checks that a new leader's log matches the records read so far. For each partition that needs the check,
// it asks the leader where the last leader epoch that was read ends (KIP-320). After an unclean election, the leader
// may have different records at offsets that were already copied.
func (f *flow) compareLogs(ctx context.Context, r *fetch) error {
	req, byKey := kmsg.NewPtrOffsetForLeaderEpochRequest(), map[ledger.Key]*fetchPartition{}
	req.ReplicaID = -1
	byTopic := map[string][]kmsg.OffsetForLeaderEpochRequestTopicPartition{}
	for _, a := range r.partitions {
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
	byName := map[name]*fetchPartition{}
	for _, a := range r.partitions {
		if a.diverged || a.err != nil {
			continue
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != a.route.topic {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: a.route.topic, TopicID: a.route.from.id})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, fetchOf(a.partition, a.route.from.leader(a.partition), a.offset))
		// A response has either the topic's name or its id.
		byName[name{topic: t.Topic, partition: a.partition}], byName[name{id: t.TopicID, partition: a.partition}] = a, a
		a.err = kerr.UnknownTopicOrPartition
	}
	if len(req.Topics) == 0 {
		return
	}
	resp, err := f.source.client.Transport.Fetch(ctx, f.source.client.Broker(int(r.node)), req)
	if r.response = resp; err == nil {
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

// checkWitnesses detects recreated topics on a source without topic ids. A witness is the offset and checksum of a
// record that was fetched earlier. If the source now has a different record there, the topic was recreated. A witness
// is checked whenever a fetch has picked a new one to replace it. The check comes after the fetch, so it also proves
// that the fetched records are from the same topic.
func (f *flow) checkWitnesses(ctx context.Context, r *fetch) {
	const atOnce = 16
	due := slices.DeleteFunc(slices.Clone(r.partitions), func(a *fetchPartition) bool { return a.witness.IsZero() || a.newWitness.IsZero() })
	parallel.Each(len(due), atOnce, func(i int) {
		a := due[i]
		found, err := topicidentity.Find(ctx, f.source.client.Client, a.route.topic, a.partition, a.witness.Offset)
		if a.replaced = found.Refutes(a.witness); err != nil {
			a.err = fmt.Errorf("%w: %w", kerr.OffsetNotAvailable, err) // retriable, so the records are fetched again
		}
	})
}

func (f *flow) read(ctx context.Context, a *fetchPartition, fetched *kmsg.FetchResponseTopicPartition) (err error) {
	a.logStart, a.stable = fetched.LogStartOffset, fetched.LastStableOffset
	switch {
	case fetched.ErrorCode == kerr.OffsetOutOfRange.Code:
		a.outside = true
		if a.logStart, a.Next, err = f.source.bounds(ctx, a.route.topic, a.partition); err != nil {
			return fmt.Errorf("%w: fetch the log start offset: %w", kerr.OffsetNotAvailable, err)
		}
	case fetched.ErrorCode != 0:
		return clientconfig.Needs("READ", kerr.ErrorForCode(fetched.ErrorCode))
	default:
		rules := a.route.rules
		rules.Hurry = a.merge
		a.Fetched, err = repack.Cut(fetched, a.offset, rules)
		if a.witnessDue && err == nil {
			a.newWitness, _, err = topicidentity.First(f.source.client.Client, fetched, a.offset)
		}
	}
	return err
}
