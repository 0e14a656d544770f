// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/refusal"
)

// Replicas may be placed only on registered brokers, and at most one replica of a partition on each.

// checkPlacement checks the replication factor or the assignment of a new topic.
func (h *topicAPI) checkPlacement(rt *kmsg.CreateTopicsRequestTopic) error {
	const both = "A manual partition assignment was specified, but %s was not set to -1."
	switch manual, factor := len(rt.ReplicaAssignment) > 0, rt.ReplicationFactor; {
	case manual && factor != -1:
		return refusal.New(kerr.InvalidRequest, both, "replication factor")
	case manual && rt.NumPartitions != -1:
		return refusal.New(kerr.InvalidRequest, both, "numPartitions")
	case factor == 0 || factor < -1:
		return refusal.New(kerr.InvalidReplicationFactor, "Replication factor must be larger than 0, or -1 to use the default value.")
	case h.cluster != nil && factor > 0:
		_, err := control.Place(h.meta.Image(), 0, int(factor))
		return err
	case factor > 1:
		return control.TooFewBrokers(int(factor), 1)
	}
	return h.checkAssignment(rt.ReplicaAssignment)
}

// checkAssignment checks that a manual assignment has each partition exactly once, starting at 0.
func (h *topicAPI) checkAssignment(all []kmsg.CreateTopicsRequestTopicReplicaAssignment) error {
	seen := make([]bool, len(all))
	for _, a := range all {
		switch err := h.checkReplicas(a.Replicas, len(all[0].Replicas)); {
		case err != nil:
			return err
		case a.Partition < 0 || int(a.Partition) >= len(all):
			return refusal.New(kerr.InvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence")
		case seen[a.Partition]:
			return refusal.New(kerr.InvalidReplicaAssignment, "Found multiple manual partition assignments for partition %d", a.Partition)
		}
		seen[a.Partition] = true
	}
	return nil
}

// checkReplicas checks the replica list of one partition against the brokers and the topic's replication factor.
func (h *topicAPI) checkReplicas(nodes []int32, factor int) error {
	return cmp.Or(control.CheckReplicas(nodes, h.hasBroker(h.meta.Image())), control.CheckFactor(nodes, factor))
}
