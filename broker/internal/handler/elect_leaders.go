// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// ElectLeaders (43), versions 0-2. If no topics are named (null), all partitions are meant, and the answer leaves out
// those that need no election, as Kafka's does.

func (h *clusterAPI) electLeaders(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ElectLeadersRequest)
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	resp.Topics = []kmsg.ElectLeadersResponseTopic{}
	if req.TimeoutMillis < 0 {
		resp.ErrorCode = codeOf(errTimedOut)
		return resp
	}
	refused := h.auth.authorize(r, acl.Alter, acl.Cluster())
	if refused == nil && req.ElectionType != 0 && req.ElectionType != 1 {
		refused = refusal.New(kerr.InvalidRequest, "Unknown election type %d", req.ElectionType)
	}
	resp.ErrorCode = codeOf(refused)
	asked := req.Topics
	if asked == nil && refused == nil {
		asked = h.allToElect()
	}
	elect := func(m *meta.Image, old meta.Partition) (meta.Partition, error) {
		return control.Elect(m, old, req.ElectionType == 1)
	}
	var changes []partitionChange
	for _, rt := range asked {
		for _, p := range rt.Partitions {
			changes = append(changes, partitionChange{topicPartition{rt.Topic, p}, elect, refused})
		}
	}
	if refused == nil {
		h.changePartitions(ctx, changes, nothingToElect)
	}
	text := message(refused)
	for _, rt := range asked {
		at := kmsg.ElectLeadersResponseTopic{Topic: rt.Topic}
		for _, c := range changes[:len(rt.Partitions)] {
			if c.err == nil && req.ElectionType == 1 {
				h.log.Warn("unclean election: acknowledged records may be lost", "topic", c.topic, "partition", c.partition)
			}
			if req.Topics != nil || !errors.Is(c.err, control.ErrElectionNotNeeded) {
				at.Partitions = append(at.Partitions, kmsg.ElectLeadersResponseTopicPartition{
					Partition: c.partition, ErrorCode: codeOf(c.err), ErrorMessage: cmp.Or(text, message(c.err)),
				})
			}
		}
		resp.Topics, changes = append(resp.Topics, at), changes[len(rt.Partitions):]
	}
	return resp
}

func nothingToElect(p topicPartition, hasTopic bool) error {
	if !hasTopic {
		return refusal.New(kerr.UnknownTopicOrPartition, "No such topic as %s", p.topic)
	}
	return refusal.New(kerr.UnknownTopicOrPartition, "No such partition as %s-%d", p.topic, p.partition)
}

// allToElect names all partitions.
func (h *clusterAPI) allToElect() (all []kmsg.ElectLeadersRequestTopic) {
	for _, t := range h.topics.All() {
		rt := kmsg.ElectLeadersRequestTopic{Topic: t.Name}
		for _, p := range t.Partitions() {
			rt.Partitions = append(rt.Partitions, p.Index)
		}
		all = append(all, rt)
	}
	return all
}
