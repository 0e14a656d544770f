// SPDX-License-Identifier: Apache-2.0

// Package member is the state machine of a process's group membership. It builds the subscription that the process
// sends to the group, assigns tasks when the process is the leader, decodes assignments, tracks the owned partitions,
// and classifies commit errors. It starts no goroutine, reads no clock and does no I/O. Package kafkaio drives it from
// a Kafka client, and the simulation from a queue of events.
//
//	Join -> (Gather -> Balance, on the leader) -> Read -> Released, Assigned -> Join ...
package member

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/assign"
)

// ProtocolName is the protocol that all members of a group must share. Its number changes only if members of two
// versions cannot share a group. Compatible additions go into the user data, which has its own version.
const ProtocolName = "millrace-1"

// A Core is the state of one member. Only one goroutine may use it at a time.
type Core struct {
	subs []assign.Sub
	cfg  assign.Config

	claimed     map[string][]int32       // the partitions that the last join claimed to own
	matchedHash uint64                   // the last join's hash of the topics that match patterns
	owned       map[assign.Partition]int // the value of terms when each partition was assigned
	terms       int                      // counts calls of Assigned
	read        bool                     // Read has succeeded once; only the first assignment can be a predecessor's
	standing    standing
	last        assign.View
	unserved    []string
}

// New returns a member that runs subs. If subs is empty, each topic is its own sub-topology. cfg is used to assign
// tasks when the member leads the group.
func New(subs []assign.Sub, topics []string, cfg assign.Config) *Core {
	if len(subs) == 0 {
		for _, t := range topics {
			subs = append(subs, assign.Sub{Name: t, Topics: []string{t}})
		}
	}
	return &Core{subs: subs, cfg: cfg, owned: map[assign.Partition]int{}}
}

// Subscribe replaces the member's sub-topologies from the next Join on, after the topics that match their patterns have
// changed. It releases the partitions of the topics in gone.
func (c *Core) Subscribe(subs []assign.Sub, gone []string) {
	c.subs = subs
	for p := range c.owned {
		if slices.Contains(gone, p.Topic) {
			delete(c.owned, p)
		}
	}
}

// Join returns the subscription metadata for a JoinGroup request. owned lists the partitions that the member owned in
// the given generation; Join retains the map. generation is -1 if the member has not been in one. d is the data that
// the member reports about itself, and Join fills in d.Subs.
func (c *Core) Join(topics []string, owned map[string][]int32, generation int32, d assign.Data) []byte {
	d.Subs = c.subs
	c.claimed, c.matchedHash = owned, assign.MatchedHash(c.subs)
	meta := kmsg.NewConsumerMemberMetadata()
	meta.Version = 3
	meta.Topics = topics
	meta.Generation = generation
	for _, t := range slices.Sorted(maps.Keys(owned)) {
		part := kmsg.NewConsumerMemberMetadataOwnedPartition()
		part.Topic, part.Partitions = t, owned[t]
		meta.OwnedPartitions = append(meta.OwnedPartitions, part)
	}
	if d.Rack != "" {
		meta.Rack = &d.Rack
	}
	meta.UserData = assign.AppendData(nil, d, topics)
	return meta.AppendTo(nil)
}

// An Assignment is the member's result of one rebalance.
type Assignment struct {
	Partitions map[string][]int32
	Data       assign.Assignment // the data that the leader sent along with the partitions
	// Skipped is the error if Data could not be decoded. The partitions are valid anyway.
	Skipped error
	// Again reports that the member must rejoin although it loses no partition. This happens when a restarted static
	// member receives the assignment of its predecessor, the process that had the same instance id. There are three
	// cases: other members wait for partitions that the predecessor had to release; the predecessor did not know topics
	// that this process knows; or the predecessor may have run other sub-topologies.
	Again bool
}

// Read decodes an assignment from the leader. The partitions count as owned only after Assigned.
func (c *Core) Read(data []byte) (Assignment, error) {
	var msg kmsg.ConsumerMemberAssignment
	if err := msg.ReadFrom(data); err != nil {
		return Assignment{}, fmt.Errorf("read the assignment: %w", err)
	}
	a := Assignment{Partitions: make(map[string][]int32, len(msg.Topics))}
	for _, t := range msg.Topics {
		a.Partitions[t.Topic] = append(a.Partitions[t.Topic], t.Partitions...)
	}
	told, err := assign.DecodeAssignment(msg.UserData)
	if err != nil {
		a.Skipped = err
		return a, nil
	}
	a.Data = told
	a.Again = told.Release && !loses(c.claimed, a.Partitions) || told.Heard != 0 && told.Heard != c.matchedHash
	a.Again = a.Again || !c.read && told.Layout != assign.LayoutHash(c.subs)
	c.last, c.read = told.View, true
	return a, nil
}

// View returns the leader's latest description of all members.
func (c *Core) View() assign.View { return c.last }

// Assigned records partitions that the member owns from now on.
func (c *Core) Assigned(parts ...assign.Partition) {
	c.terms++
	for _, p := range parts {
		c.owned[p] = c.terms
	}
}

// Released records partitions that the member has given up or lost.
func (c *Core) Released(parts ...assign.Partition) {
	for _, p := range parts {
		delete(c.owned, p)
	}
}

// loses reports whether the first map has a partition that the second lacks.
func loses(before, after map[string][]int32) bool {
	for t, nums := range before {
		left := make(map[int32]bool, len(after[t]))
		for _, n := range after[t] {
			left[n] = true
		}
		for _, n := range nums {
			if !left[n] {
				return true
			}
		}
	}
	return false
}
