// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// DescribeTopicPartitions (75), version 0. It lists the partitions of the named topics, or of all topics if none is
// named, in pages that are ordered by topic name.

// maxPartitionsPerPage is max.request.partition.size.limit.
const maxPartitionsPerPage = 2000

func (h *topicAPI) describeTopicPartitions(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeTopicPartitionsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeTopicPartitionsResponse)
	resp.Topics = []kmsg.DescribeTopicPartitionsResponseTopic{}
	names := h.requestedNames(r, req)
	from := int32(0)
	if c := req.Cursor; c != nil {
		if c.Partition < 0 || len(req.Topics) > 0 && !slices.Contains(names, c.Topic) {
			rejectAll(resp, names)
			return resp
		}
		names = names[sort.SearchStrings(names, c.Topic):]
		if len(names) > 0 && names[0] == c.Topic {
			from = c.Partition
		}
	}
	live := h.liveNodes(r.conn.Listener)
	left := min(max(int(req.ResponsePartitionLimit), 1), maxPartitionsPerPage)
	for _, name := range names {
		if err := h.auth.authorize(r, acl.Describe, acl.Topic(name)); err != nil {
			at := newDescribedTopic(name)
			at.ErrorCode = codeOf(err)
			resp.Topics, from = append(resp.Topics, at), 0
			continue
		}
		t := h.topics.Named(name)
		if t != nil && left == 0 {
			resp.NextCursor = cursorAt(name, 0)
			break
		}
		at, next := describePage(name, t, from, left, live)
		at.AuthorizedOperations = h.auth.authorizedOperations(r, acl.Topic(name))
		resp.Topics = append(resp.Topics, at)
		left -= len(at.Partitions)
		if from = 0; next > 0 {
			resp.NextCursor = cursorAt(name, next)
			break
		}
	}
	return resp
}

// requestedNames returns the names of the topics to describe, sorted and without duplicates.
func (h *topicAPI) requestedNames(r *request, req *kmsg.DescribeTopicPartitionsRequest) []string {
	var names []string
	for _, t := range req.Topics {
		names = append(names, t.Topic)
	}
	if len(names) == 0 {
		for _, t := range h.topics.All() {
			if h.auth.mayDescribe(r, t.Name) {
				names = append(names, t.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func cursorAt(name string, partition int32) *kmsg.DescribeTopicPartitionsResponseNextCursor {
	c := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	c.Topic, c.Partition = name, partition
	return &c
}

func rejectAll(resp *kmsg.DescribeTopicPartitionsResponse, names []string) {
	for _, name := range names {
		at := newDescribedTopic(name)
		at.ErrorCode = kerr.InvalidRequest.Code
		resp.Topics = append(resp.Topics, at)
	}
}

func newDescribedTopic(name string) kmsg.DescribeTopicPartitionsResponseTopic {
	at := kmsg.NewDescribeTopicPartitionsResponseTopic()
	at.Topic, at.Partitions = &name, []kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	return at
}

// describePage describes up to limit partitions of a topic. It also returns the first partition that did not fit, or 0
// if all did.
func describePage(name string, t *topics.Topic, from int32, limit int, live nodeList) (at kmsg.DescribeTopicPartitionsResponseTopic, next int32) {
	at = newDescribedTopic(name)
	if t == nil {
		at.ErrorCode = kerr.UnknownTopicOrPartition.Code
		if topics.CheckName(name) != nil {
			at.ErrorCode = kerr.InvalidTopicException.Code
		}
		return at, 0
	}
	at.TopicID, at.IsInternal = t.ID, t.Internal
	parts := t.Partitions()
	parts = parts[min(int(from), len(parts)):]
	if len(parts) > limit {
		parts, next = parts[:limit], parts[limit].Index
	}
	for _, p := range parts {
		ap := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		s := viewOf(p, live)
		ap.Partition, ap.LeaderID, ap.LeaderEpoch = p.Index, s.Leader, s.LeaderEpoch
		ap.Replicas, ap.ISR, ap.OfflineReplicas = s.Replicas, s.ISR, s.offline
		ap.EligibleLeaderReplicas, ap.LastKnownELR = s.ELR, s.LastKnownELR
		at.Partitions = append(at.Partitions, ap)
	}
	return at, next
}
