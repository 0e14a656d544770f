// SPDX-License-Identifier: Apache-2.0

package control

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/refusal"
)

// Reassign returns the record that begins to move a partition to the replicas in target. A nil target cancels the move
// in progress and restores the original replicas.
func Reassign(old meta.Partition, target []int32, registered func(id int32) bool, mayChangeFactor bool) (meta.Partition, error) {
	original := without(old.Replicas, old.Adding...)
	if target == nil {
		if !old.Reassigning() {
			return old, kerr.NoReassignmentInProgress
		}
		target = original
	}
	if err := CheckReplicas(target, registered); err != nil {
		return old, err
	}
	if !mayChangeFactor && len(target) != len(original) {
		return old, refusal.New(kerr.InvalidReplicationFactor, "The replication factor is changed from %d to %d", len(original), len(target))
	}
	p := old
	reassign(&p, target)
	return successor(&old, p), nil
}

// ErrElectionNotNeeded means that a partition already has the leader that an election would give it.
var ErrElectionNotNeeded = refusal.New(kerr.ElectionNotNeeded, "Leader election not needed for topic partition.")

// Elect returns the record that makes the preferred replica the leader. If unclean is set, Elect instead elects the
// first live replica of a leaderless partition, although that replica may lack committed records. It prefers the
// replicas in [meta.Partition.LastKnownELR].
func Elect(m *meta.Image, old meta.Partition, unclean bool) (meta.Partition, error) {
	p := old
	switch {
	case unclean && p.Leader != meta.NoLeader, !unclean && p.Leader == p.Replicas[0]:
		return old, ErrElectionNotNeeded
	case unclean:
		id := first(union(p.LastKnownELR, p.Replicas...), func(id int32) bool { return alive(m, id) })
		if id == meta.NoLeader {
			return old, kerr.EligibleLeadersNotAvailable
		}
		electUnclean(&p, id)
	case !slices.Contains(p.ISR, p.Replicas[0]):
		return old, kerr.PreferredLeaderNotAvailable
	default:
		p.Leader = p.Replicas[0]
	}
	return successor(&old, p), nil
}

// Remove returns the record that takes a broker without replicas out of the cluster.
func Remove(m *meta.Image, id int32) (meta.Record, error) {
	if _, ok := m.Broker(id); !ok {
		return nil, NotRegistered(id)
	}
	if m.Brokers.Len() == 1 {
		return nil, refusal.New(kerr.InvalidRequest, "Broker %d is the only one.", id)
	}
	for p := range m.Partitions.All() {
		if slices.Contains(p.Replicas, id) {
			t, _ := m.TopicWithID(p.Topic)
			return nil, refusal.New(kerr.InvalidRequest, "Broker %d still has replicas, such as %s-%d: move them first (millrace brokers remove).", id, t.Name, p.Index)
		}
	}
	return meta.RemoveBroker{ID: id}, nil
}

// NotRegistered returns the error for the removal of a broker that does not exist.
func NotRegistered(id int32) error {
	return refusal.New(kerr.BrokerIDNotRegistered, "Broker ID %d is not currently registered", id)
}
