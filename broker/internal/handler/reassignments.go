// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// The requests of kafka-reassign-partitions. Two kinds of moves have nothing to do and complete immediately: a
// reassignment on a single broker, whose only valid target is that broker, and a move between data directories, because
// a broker has only one.

// listReassignments is ListPartitionReassignments (46), version 0.
func (h *clusterAPI) listReassignments(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ListPartitionReassignmentsRequest)
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	err := h.auth.authorize(r, acl.Describe, acl.Cluster())
	if resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err); err != nil {
		return resp
	}
	requested := make(map[topicPartition]bool)
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			requested[topicPartition{t.Topic, p}] = true
		}
	}
	for p := range h.topics.Partitions() {
		s := p.State()
		if !s.Reassigning() || req.Topics != nil && !requested[topicPartition{p.Topic.Name, p.Index}] {
			continue
		}
		if n := len(resp.Topics); n == 0 || resp.Topics[n-1].Topic != p.Topic.Name {
			resp.Topics = append(resp.Topics, kmsg.ListPartitionReassignmentsResponseTopic{Topic: p.Topic.Name})
		}
		t := &resp.Topics[len(resp.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ListPartitionReassignmentsResponseTopicPartition{
			Partition: p.Index, Replicas: s.Replicas, AddingReplicas: s.Adding, RemovingReplicas: s.Removing,
		})
	}
	return resp
}

// alterReassignments is AlterPartitionReassignments (45), versions 0-1.
func (h *clusterAPI) alterReassignments(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AlterPartitionAssignmentsRequest)
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	rejected := h.auth.authorize(r, acl.Alter, acl.Cluster())
	resp.ErrorCode, resp.ErrorMessage = codeOf(rejected), message(rejected)
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	var changes []partitionChange
	for _, rt := range req.Topics {
		for _, p := range rt.Partitions {
			changes = append(changes, partitionChange{topicPartition{rt.Topic, p.Partition}, func(m *meta.Image, old meta.Partition) (meta.Partition, error) {
				return control.Reassign(old, p.Replicas, h.hasBroker(m), req.AllowReplicationFactorChange)
			}, rejected})
		}
	}
	if rejected == nil {
		h.changePartitions(ctx, changes, missingForReassignment)
	}
	for _, rt := range req.Topics {
		at := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: rt.Topic}
		for _, p := range rt.Partitions {
			err := changes[0].err
			if changes = changes[1:]; err == nil && h.cluster != nil {
				h.log.Info("partition is reassigned", "topic", rt.Topic, "partition", p.Partition, "to", p.Replicas, "cancelled", p.Replicas == nil)
			}
			at.Partitions = append(at.Partitions, kmsg.AlterPartitionAssignmentsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: codeOf(err), ErrorMessage: message(err),
			})
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

func missingForReassignment(p topicPartition, hasTopic bool) error {
	if !hasTopic {
		return refusal.New(kerr.UnknownTopicOrPartition, "Unable to find a topic named %s.", p.topic)
	}
	return refusal.New(kerr.UnknownTopicOrPartition, "Unable to find partition %s:%d.", p.topic, p.partition)
}

// alterReplicaLogDirs is AlterReplicaLogDirs (34), versions 1-2.
func (h *clusterAPI) alterReplicaLogDirs(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AlterReplicaLogDirsRequest)
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	rejected := h.auth.authorize(r, acl.Alter, acl.Cluster())
	for _, dir := range req.Dirs {
		for _, rt := range dir.Topics {
			at := kmsg.AlterReplicaLogDirsResponseTopic{Topic: rt.Topic}
			for _, p := range rt.Partitions {
				code := codeOf(cmp.Or(rejected, h.checkMove(rt.Topic, p, dir.Dir)))
				at.Partitions = append(at.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: p, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, at)
		}
	}
	return resp
}

// checkMove checks the move of a partition to a directory. dir must be spelled as in the response to DescribeLogDirs.
func (h *clusterAPI) checkMove(topic string, partition int32, dir string) error {
	switch {
	case dir != h.dir:
		return kerr.LogDirNotFound
	case !h.partitionExists(topic, partition):
		return kerr.UnknownTopicOrPartition
	default:
		return nil
	}
}
