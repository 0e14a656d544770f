// SPDX-License-Identifier: Apache-2.0

package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
)

// OffsetCommit returns once the offsets are in the log. Since v10, topics are identified by id. Unknown topics are
// rejected if Config.TopicID is set, and unknown partitions if Config.PartitionExists is set.
func (c *Coordinator) OffsetCommit(ctx context.Context, _ Client, req *kmsg.OffsetCommitRequest) *kmsg.OffsetCommitResponse {
	e := commitEvent{req: req, exists: c.cfg.PartitionExists, names: make([]string, len(req.Topics)), codes: make([]int16, len(req.Topics))}
	for i, t := range req.Topics {
		e.names[i], e.codes[i] = c.commitTopic(req.Version, t)
	}
	return one(ctx, c, c.partitionOf(req.Group), func(t token) event {
		e.token = t
		return e
	}, func(code int16) *kmsg.OffsetCommitResponse {
		return commitFailure(req, code)
	})
}

// commitTopic returns the name of a topic in a commit request, or an error code.
func (c *Coordinator) commitTopic(version int16, t kmsg.OffsetCommitRequestTopic) (string, int16) {
	if version >= 10 {
		name, ok := c.cfg.TopicName(t.TopicID)
		if !ok {
			return "", errUnknownTopicID
		}
		return name, errNone
	}
	if t.Topic == "" || len(t.Topic) > maxString {
		return "", errInvalidTopic
	}
	if c.cfg.TopicID != nil {
		if _, ok := c.cfg.TopicID(t.Topic); !ok {
			return "", errUnknownTopicOrPartition
		}
	}
	return t.Topic, errNone
}

// topicID returns the id of a topic.
func (c *Coordinator) topicID(name string) ([16]byte, bool) {
	if c.cfg.TopicID == nil {
		return [16]byte{}, false
	}
	return c.cfg.TopicID(name)
}

// OffsetFetch returns the committed offsets of one group or, since v8, of several groups. Since v2, a null list of
// topics selects all partitions. For a partition without a committed offset, it returns -1 and no error.
func (c *Coordinator) OffsetFetch(ctx context.Context, _ Client, req *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	resp := kmsg.NewPtrOffsetFetchResponse()
	resp.Version = req.Version
	if req.Version >= 8 {
		c.fetchGroups(ctx, req, resp)
		return resp
	}
	e := fetchEvent{group: req.Group, epoch: -1, all: req.Topics == nil && req.Version >= 2, stable: req.RequireStable}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			e.of = append(e.of, topicPartition{t.Topic, p})
		}
	}
	p := c.partitionOf(req.Group)
	offsets, code := fetchedBy(c.ask(ctx, p, e.with).Wait(ctx))
	resp.ErrorCode = code
	if code != errNone {
		e.failedTopics(resp, code)
		return resp
	}
	for _, f := range offsets {
		addFetched(resp, f, f.code())
	}
	return resp
}

// fetchedBy unpacks the reply to a fetchEvent.
func fetchedBy(a machine.Answer) ([]fetched, int16) {
	if code, ok := a.Body.(int16); ok {
		return nil, code
	}
	if a.Code != errNone {
		return nil, a.Code
	}
	return a.Body.([]fetched), errNone
}

// with returns a copy of e with the token t.
func (e fetchEvent) with(t token) event {
	e.token = t
	return e
}

// failedTopics sets the error code on each requested partition. Responses before v2 need that, because they have no
// top-level error code. In later versions it does no harm.
func (e fetchEvent) failedTopics(resp *kmsg.OffsetFetchResponse, code int16) {
	for _, tp := range e.of {
		addFetched(resp, fetched{topicPartition: tp, committed: committed{offset: -1, leaderEpoch: -1}}, code)
	}
}

// addFetched appends f to the last topic of resp, or starts a new topic if the name differs.
func addFetched(resp *kmsg.OffsetFetchResponse, f fetched, code int16) {
	if n := len(resp.Topics); n == 0 || resp.Topics[n-1].Topic != f.topic {
		t := kmsg.NewOffsetFetchResponseTopic()
		t.Topic = f.topic
		resp.Topics = append(resp.Topics, t)
	}
	t := &resp.Topics[len(resp.Topics)-1]
	p := kmsg.NewOffsetFetchResponseTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch = f.partition, f.offset, f.leaderEpoch
	p.Metadata = kmsg.StringPtr(f.committed.metadata)
	p.ErrorCode = code
	t.Partitions = append(t.Partitions, p)
}

// fetchGroups serves v8 and later.
func (c *Coordinator) fetchGroups(ctx context.Context, req *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
	calls := make([]*machine.Call, len(req.Groups))
	known := make([][]bool, len(req.Groups)) // for each group, which of its requested topics exist
	for i, rg := range req.Groups {
		e := fetchEvent{group: rg.Group, member: rg.MemberID, epoch: rg.MemberEpoch, all: rg.Topics == nil, stable: req.RequireStable}
		if req.Version < 9 {
			e.member, e.epoch = nil, -1
		}
		for _, t := range rg.Topics {
			name, ok := c.fetchTopic(req.Version, t)
			known[i] = append(known[i], ok)
			for _, p := range t.Partitions {
				if ok {
					e.of = append(e.of, topicPartition{name, p})
				}
			}
		}
		calls[i] = c.ask(ctx, c.partitionOf(rg.Group), e.with)
	}
	for i, rg := range req.Groups {
		g := kmsg.NewOffsetFetchResponseGroup()
		g.Group = rg.Group
		offsets, code := fetchedBy(calls[i].Wait(ctx))
		g.ErrorCode = code
		switch {
		case code != errNone:
		case rg.Topics == nil:
			g.Topics = c.allTopics(req.Version, offsets)
		default:
			g.Topics = namedTopics(rg.Topics, known[i], offsets)
		}
		resp.Groups = append(resp.Groups, g)
	}
}

// fetchTopic returns the name of a requested topic.
func (c *Coordinator) fetchTopic(version int16, t kmsg.OffsetFetchRequestGroupTopic) (string, bool) {
	if version >= 10 {
		return c.cfg.TopicName(t.TopicID)
	}
	return t.Topic, true
}

// allTopics groups sorted offsets by topic. Since v10 it omits deleted topics, which have no id.
func (c *Coordinator) allTopics(version int16, offsets []fetched) []kmsg.OffsetFetchResponseGroupTopic {
	topics := []kmsg.OffsetFetchResponseGroupTopic{}
	for i, f := range offsets {
		if i == 0 || offsets[i-1].topic != f.topic {
			t := kmsg.NewOffsetFetchResponseGroupTopic()
			t.Topic = f.topic
			t.TopicID, _ = c.topicID(f.topic)
			topics = append(topics, t)
		}
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, fetchedPartition(f.partition, f))
	}
	if version < 10 {
		return topics
	}
	known := topics[:0]
	for _, t := range topics {
		if t.TopicID != ([16]byte{}) {
			known = append(known, t)
		}
	}
	return known
}

// namedTopics builds the response for the requested topics, in request order. offsets holds the offsets of the known
// topics, in the same order.
func namedTopics(topics []kmsg.OffsetFetchRequestGroupTopic, known []bool, offsets []fetched) []kmsg.OffsetFetchResponseGroupTopic {
	out := make([]kmsg.OffsetFetchResponseGroupTopic, 0, len(topics))
	for i, rt := range topics {
		t := kmsg.NewOffsetFetchResponseGroupTopic()
		t.Topic, t.TopicID = rt.Topic, rt.TopicID
		for _, partition := range rt.Partitions {
			p := fetchedPartition(partition, fetched{committed: committed{offset: -1, leaderEpoch: -1}})
			if known[i] {
				p = fetchedPartition(partition, offsets[0])
				offsets = offsets[1:]
			} else {
				p.ErrorCode = errUnknownTopicID
			}
			t.Partitions = append(t.Partitions, p)
		}
		out = append(out, t)
	}
	return out
}

func fetchedPartition(partition int32, f fetched) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch = partition, f.offset, f.leaderEpoch
	p.Metadata = kmsg.StringPtr(f.committed.metadata)
	p.ErrorCode = f.code()
	return p
}
