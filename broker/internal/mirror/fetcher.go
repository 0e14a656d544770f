// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/mirrors"
)

const (
	partitionBytes = 4 << 20
	responseBytes  = 16 << 20
	fetchWait      = 500 * time.Millisecond

	// After a response of less than gatherBytes, the next fetch waits until gatherTime has passed since the previous
	// fetch began. Otherwise a steady flow would take one fetch and one write per batch.
	gatherBytes = 256 << 10
	gatherTime  = 10 * time.Millisecond

	earliest, latest = -2, -1 // timestamps of ListOffsets
)

// A partitionKey identifies a partition in a response, which has either the topic's name or its id.
type partitionKey struct {
	topic string
	id    [16]byte
	index int32
}

// fetchFrom is a fetcher: it copies the partitions that one broker of the source leads, until there are none or ctx
// ends. A [cursor] holds the position of each partition.
func (m *Manager) fetchFrom(ctx context.Context, leader int32) {
	source := m.source.Broker(int(leader))
	for cursors := m.cursorsOf(leader); len(cursors) > 0 && ctx.Err() == nil; cursors = m.cursorsOf(leader) {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		if fresh := slices.DeleteFunc(slices.Clone(cursors), func(c *cursor) bool { return c.located }); len(fresh) > 0 {
			m.locate(call, source, fresh)
		} else if began := time.Now(); m.fetch(call, source, cursors) < gatherBytes {
			machine.Pause(ctx, gatherTime-time.Since(began))
		}
		cancel()
	}
}

// cursorsOf returns the cursors of a fetcher, by topic. If there are none, the fetcher must end.
func (m *Manager) cursorsOf(leader int32) (cursors []*cursor) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.cursors {
		switch {
		case c.leader != leader:
		case c.Gone() != nil || !c.Topic.Config().Mirror.Copies():
			c.leader, c.status.DoneWith = noLeader, ""
		default:
			cursors = append(cursors, c)
		}
	}
	m.fetching[leader] = len(cursors) > 0
	slices.SortFunc(cursors, func(a, b *cursor) int {
		return cmp.Or(cmp.Compare(a.Topic.Name, b.Topic.Name), cmp.Compare(a.Index, b.Index))
	})
	return cursors
}

// locate queries the start and end offsets of the source's logs, and positions the cursors.
func (m *Manager) locate(ctx context.Context, source *kgo.Broker, cursors []*cursor) {
	starts, err := listOffsets(ctx, source, cursors, earliest)
	var ends map[partitionKey]kmsg.ListOffsetsResponseTopicPartition
	if err == nil {
		ends, err = listOffsets(ctx, source, cursors, latest)
	}
	for _, c := range cursors {
		start, hasStart := starts[partitionKey{topic: c.Topic.Name, index: c.Index}]
		end, hasEnd := ends[partitionKey{topic: c.Topic.Name, index: c.Index}]
		err := cmp.Or(err, kerr.ErrorForCode(start.ErrorCode), kerr.ErrorForCode(end.ErrorCode))
		if err == nil && (!hasStart || !hasEnd || start.Offset < 0 || end.Offset < 0) {
			err = errors.New("the source does not report where its log begins and ends")
		}
		if err == nil {
			err = c.begin(start.Offset, end.Offset)
		}
		if err != nil {
			m.release(ctx, c, err)
		}
	}
}

func listOffsets(ctx context.Context, source *kgo.Broker, cursors []*cursor, at int64) (map[partitionKey]kmsg.ListOffsetsResponseTopicPartition, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	for i, c := range cursors {
		if i == 0 || c.Topic != cursors[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: c.Topic.Name})
		}
		p, t := kmsg.NewListOffsetsRequestTopicPartition(), &req.Topics[len(req.Topics)-1]
		p.Partition, p.CurrentLeaderEpoch, p.Timestamp = c.Index, c.epoch, at
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := req.RequestWith(ctx, source)
	if err != nil {
		return nil, fmt.Errorf("list the source's offsets: %w", err)
	}
	found := make(map[partitionKey]kmsg.ListOffsetsResponseTopicPartition)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			found[partitionKey{topic: t.Topic, index: p.Partition}] = p
		}
	}
	return found, nil
}

// fetch requests the next batches of all cursors, and appends them. Partitions that need an fsync are written
// concurrently. It returns the total size of the batches.
func (m *Manager) fetch(ctx context.Context, source *kgo.Broker, cursors []*cursor) (size int) {
	resp, err := fetchRequest(cursors).RequestWith(ctx, source)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		for _, c := range cursors {
			m.release(ctx, c, fmt.Errorf("fetch from the source: %w", err))
		}
		return 0
	}
	answers, empty := responsesOf(resp)
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, c := range cursors {
		p := cmp.Or(answers[partitionKey{topic: c.Topic.Name, index: c.Index}], answers[partitionKey{id: c.id, index: c.Index}])
		if p == nil { // the source omits partitions when it throttles
			continue
		}
		if size += len(p.RecordBatches); len(p.RecordBatches) > 0 && c.FlushIsDue() {
			wg.Go(func() { m.take(ctx, c, p, empty) })
		} else {
			m.take(ctx, c, p, empty)
		}
	}
	return size
}

// fetchRequest starts at a random cursor, so that full responses do not starve the same partitions each time.
func fetchRequest(cursors []*cursor) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 1, responseBytes, int32(fetchWait.Milliseconds())
	first := rand.N(len(cursors))
	for _, c := range slices.Concat(cursors[first:], cursors[:first]) {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != c.Topic.Name {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: c.Topic.Name, TopicID: c.id})
		}
		p, t := kmsg.NewFetchRequestTopicPartition(), &req.Topics[len(req.Topics)-1]
		p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = c.Index, c.epoch, c.next, partitionBytes
		t.Partitions = append(t.Partitions, p)
		c.draining = c.Topic.Config().Mirror == mirrors.Draining
	}
	return req
}

// responsesOf indexes a response by partition. It also reports whether the response is empty, which means that it has
// no batches and was not throttled.
func responsesOf(resp *kmsg.FetchResponse) (answers map[partitionKey]*kmsg.FetchResponseTopicPartition, empty bool) {
	answers, empty = make(map[partitionKey]*kmsg.FetchResponseTopicPartition), resp.ThrottleMillis == 0
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			answers[partitionKey{t.Topic, t.TopicID, p.Partition}], empty = p, empty && len(p.RecordBatches) == 0
		}
	}
	return answers, empty
}

// take applies the response for one partition, and updates the partition's status.
func (m *Manager) take(ctx context.Context, c *cursor, p *kmsg.FetchResponseTopicPartition, empty bool) {
	if err := m.apply(context.WithoutCancel(ctx), c, p, empty); err != nil {
		m.release(ctx, c, err)
		return
	}
	status := mirrors.Partition{SourceEnd: p.HighWatermark, Contact: time.Now()}
	if c.draining && !c.comparing && c.Log.LogEndOffset() >= p.HighWatermark {
		if open := c.Log.OpenTransactions(); len(open) > 0 {
			status.Problem = fmt.Sprintf("partition %d waits for the end of the transaction at offset %d", c.Index, open[0].First)
		} else {
			status.DoneWith = mirrors.Draining
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	c.status, c.failures = status, 0
}
