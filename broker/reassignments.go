// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/internal/acl"
)

// The requests of kafka-reassign-partitions. With one node and one data directory, the only valid target of a
// partition is its present place, so every accepted move is complete at once.

// listReassignments is ListPartitionReassignments (46), version 0.
func (b *Broker) listReassignments(_ context.Context, r *request) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	err := b.authorize(r, acl.Describe, acl.Cluster())
	resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
	return resp
}

// alterReassignments is AlterPartitionReassignments (45), versions 0-1.
func (b *Broker) alterReassignments(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AlterPartitionAssignmentsRequest)
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	refused := b.authorize(r, acl.Alter, acl.Cluster())
	resp.ErrorCode, resp.ErrorMessage = codeOf(refused), message(refused)
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	for _, rt := range req.Topics {
		at := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: rt.Topic}
		for _, p := range rt.Partitions {
			err := cmp.Or(refused, b.checkReassignment(rt.Topic, p.Partition, p.Replicas))
			at.Partitions = append(at.Partitions, kmsg.AlterPartitionAssignmentsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: codeOf(err), ErrorMessage: message(err),
			})
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

// checkReassignment checks the move of a partition to replicas. nil cancels a move.
func (b *Broker) checkReassignment(topic string, partition int32, replicas []int32) error {
	switch t := b.topics.Named(topic); {
	case t == nil:
		return refusal.New(kerr.UnknownTopicOrPartition, "Unable to find a topic named %s.", topic)
	case t.Partition(partition) == nil:
		return refusal.New(kerr.UnknownTopicOrPartition, "Unable to find partition %s:%d.", topic, partition)
	case replicas == nil:
		return kerr.NoReassignmentInProgress
	default:
		return b.checkReplicas(replicas)
	}
}

// alterReplicaLogDirs is AlterReplicaLogDirs (34), versions 1-2.
func (b *Broker) alterReplicaLogDirs(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AlterReplicaLogDirsRequest)
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	refused := b.authorize(r, acl.Alter, acl.Cluster())
	for _, dir := range req.Dirs {
		for _, rt := range dir.Topics {
			at := kmsg.AlterReplicaLogDirsResponseTopic{Topic: rt.Topic}
			for _, p := range rt.Partitions {
				code := codeOf(cmp.Or(refused, b.checkMove(rt.Topic, p, dir.Dir)))
				at.Partitions = append(at.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: p, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, at)
		}
	}
	return resp
}

// checkMove checks the move of a partition to a directory, which is named as DescribeLogDirs names it.
func (b *Broker) checkMove(topic string, partition int32, dir string) error {
	switch {
	case dir != b.cfg.Dir:
		return kerr.LogDirNotFound
	case !b.partitionExists(topic, partition):
		return kerr.UnknownTopicOrPartition
	default:
		return nil
	}
}
