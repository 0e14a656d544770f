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

// ElectLeaders (43), versions 0-2. A null list of topics means all partitions; as in Kafka, the response then omits the
// partitions that need no election.

func (h *clusterAPI) electLeaders(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ElectLeadersRequest)
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	resp.Topics = []kmsg.ElectLeadersResponseTopic{}
	if req.TimeoutMillis < 0 {
		resp.ErrorCode = codeOf(errTimedOut)
		return resp
	}
	rejected := h.auth.authorize(r, acl.Alter, acl.Cluster())
	if rejected == nil && req.ElectionType != 0 && req.ElectionType != 1 {
		rejected = refusal.New(kerr.InvalidRequest, "Unknown election type %d", req.ElectionType)
	}
	resp.ErrorCode = codeOf(rejected)
	requested := req.Topics
	if requested == nil && rejected == nil {
		requested = h.allPartitions()
	}
	elect := func(m *meta.Image, old meta.Partition) (meta.Partition, error) {
		return control.Elect(m, old, req.ElectionType == 1)
	}
	var changes []partitionChange
	for _, rt := range requested {
		for _, p := range rt.Partitions {
			changes = append(changes, partitionChange{topicPartition{rt.Topic, p}, elect, rejected})
		}
	}
	if rejected == nil {
		h.changePartitions(ctx, changes, missingForElection)
	}
	text := message(rejected)
	for _, rt := range requested {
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

func missingForElection(p topicPartition, hasTopic bool) error {
	if !hasTopic {
		return refusal.New(kerr.UnknownTopicOrPartition, "No such topic as %s", p.topic)
	}
	return refusal.New(kerr.UnknownTopicOrPartition, "No such partition as %s-%d", p.topic, p.partition)
}

// allPartitions lists all partitions in the form of a request.
func (h *clusterAPI) allPartitions() (all []kmsg.ElectLeadersRequestTopic) {
	for _, t := range h.topics.All() {
		rt := kmsg.ElectLeadersRequestTopic{Topic: t.Name}
		for _, p := range t.Partitions() {
			rt.Partitions = append(rt.Partitions, p.Index)
		}
		all = append(all, rt)
	}
	return all
}
