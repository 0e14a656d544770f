// SPDX-License-Identifier: Apache-2.0

package control

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/refusal"
)

// Takers returns the brokers that accept new replicas: those whose data directory is not cordoned (KIP-1066). Adjacent
// brokers in the list are in different racks where possible.
func Takers(m *meta.Image) []meta.Broker {
	var all []meta.Broker
	rank, inRack := make(map[int32]int), make(map[string]int)
	for b := range m.Brokers.All() {
		if m.ConfigsOfBroker(b.ID)["cordoned.log.dirs"] == "" {
			all, rank[b.ID] = append(all, b), inRack[b.Rack]
			inRack[b.Rack]++
		}
	}
	slices.SortStableFunc(all, func(a, b meta.Broker) int {
		return cmp.Or(cmp.Compare(rank[a.ID], rank[b.ID]), cmp.Compare(a.Rack, b.Rack))
	})
	return all
}

// Place returns the replicas of n new partitions. Leaders are assigned round-robin, continuing from the previous topic.
// The replicas of a partition span as many racks as possible, and serving brokers are preferred.
func Place(m *meta.Image, n int32, factor int) ([][]int32, error) {
	all := Takers(m)
	if factor > len(all) {
		return nil, TooFewBrokers(factor, len(all))
	}
	serving := slices.DeleteFunc(slices.Clone(all), func(b meta.Broker) bool { return !b.Serves() })
	placed := make([][]int32, n)
	for i := range placed {
		turn := m.Partitions.Len() + i
		placed[i] = pick(m, all, pick(m, serving, nil, factor, turn), factor, turn)
	}
	return placed, nil
}

// TooFewBrokers returns the error for a replication factor above the number of brokers.
func TooFewBrokers(factor, brokers int) error {
	return refusal.New(kerr.InvalidReplicationFactor, "Unable to replicate the partition %d time(s): The target replication factor of %[1]d "+
		"cannot be reached because only %d broker(s) are registered or some brokers have all their log directories cordoned.", factor, brokers)
}

// grow adds serving brokers to replicas until the replication factor is reached.
func grow(m *meta.Image, replicas []int32, factor, turn int) []int32 {
	return pick(m, slices.DeleteFunc(Takers(m), func(b meta.Broker) bool { return !b.Serves() }), replicas, factor, turn)
}

// pick adds some of the given brokers to replicas, until the replication factor is reached or no broker is left. The
// argument turn is the round-robin position. With each full round over the brokers, the followers shift relative to the
// leader, so that a dead broker's partitions fail over to all other brokers.
func pick(m *meta.Image, from []meta.Broker, replicas []int32, factor, turn int) []int32 {
	replicas = slices.Clone(replicas)
	inRack := make(map[string]int)
	for _, id := range replicas {
		b, _ := m.Broker(id)
		inRack[b.Rack]++
	}
	for len(replicas) < factor && len(from) > 0 {
		at := turn
		if len(replicas) > 0 {
			at += 1 + turn/len(from)%max(1, len(from)-1)
		}
		var best *meta.Broker
		for i := range from {
			b := &from[(at+i)%len(from)]
			if !slices.Contains(replicas, b.ID) && (best == nil || inRack[b.Rack] < inRack[best.Rack]) {
				best = b
			}
		}
		if best == nil {
			break
		}
		replicas = append(replicas, best.ID)
		inRack[best.Rack]++
	}
	return replicas
}

// NewPartition returns the record of an empty partition with all replicas in sync. The controller then removes fenced
// brokers from the ISR.
func NewPartition(m *meta.Image, id meta.PartitionID, replicas []int32) meta.Partition {
	return meta.Partition{
		PartitionID: id, Replicas: replicas, ISR: replicas, MinISR: 1,
		Leader: first(replicas, func(id int32) bool { return serves(m, id) }),
	}
}

// CheckReplicas checks the brokers that a client names for one partition. The function registered reports whether a
// broker exists.
func CheckReplicas(replicas []int32, registered func(id int32) bool) error {
	const includes = "The manual partition assignment includes "
	if len(replicas) == 0 {
		return refusal.New(kerr.InvalidReplicaAssignment, includes+"an empty replica list.")
	}
	for _, id := range replicas {
		if !registered(id) {
			return refusal.New(kerr.InvalidReplicaAssignment, includes+"broker %d, but no such broker is registered.", id)
		}
	}
	for i, id := range replicas {
		if slices.Contains(replicas[:i], id) {
			return refusal.New(kerr.InvalidReplicaAssignment, includes+"the broker %d more than once.", id)
		}
	}
	return nil
}

// CheckFactor checks that a client names as many brokers for a partition as the topic's other partitions have.
func CheckFactor(replicas []int32, factor int) error {
	if len(replicas) == factor {
		return nil
	}
	return refusal.New(kerr.InvalidReplicaAssignment, "The manual partition assignment includes a partition with %d replica(s), "+
		"but this is not consistent with previous partitions, which have %d replica(s).", len(replicas), factor)
}

// Registered returns a function that reports whether a broker is registered in m, for [CheckReplicas].
func Registered(m *meta.Image) func(id int32) bool {
	return func(id int32) bool {
		_, ok := m.Broker(id)
		return ok
	}
}
