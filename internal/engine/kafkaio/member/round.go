// SPDX-License-Identifier: Apache-2.0

package member

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/assign"
)

// A Joined is a member as listed in the leader's JoinGroup response.
type Joined struct {
	ID       string
	Instance string // "" for a dynamic member
	Metadata []byte // the result of the member's [Core.Join]
}

// A Round is the leader's state for one rebalance.
type Round struct {
	core    *Core
	members []assign.Member
	Topics  []string // the sorted union of all members' subscriptions
	// Refused lists the members whose metadata cannot be decoded. They get no tasks, and the rebalance continues.
	Refused []*RefusedError
}

// A RefusedError reports a member whose metadata cannot be decoded.
type RefusedError struct {
	ID  string
	err error
}

func (e *RefusedError) Error() string { return e.err.Error() }
func (e *RefusedError) Unwrap() error { return e.err }

// Gather starts the leader's part of a rebalance. If a member is listed twice, the first entry counts.
func (c *Core) Gather(joined []Joined) *Round {
	r := &Round{core: c}
	seen := map[string]bool{}
	for _, j := range joined {
		if seen[j.ID] {
			continue
		}
		seen[j.ID] = true
		m, err := Parse(j)
		if err != nil {
			r.Refused = append(r.Refused, &RefusedError{j.ID, err})
		}
		r.Topics = append(r.Topics, m.Topics...)
		r.members = append(r.members, m)
	}
	slices.Sort(r.Topics)
	r.Topics = slices.Compact(r.Topics)
	return r
}

// Parse decodes a member's subscription metadata.
func Parse(j Joined) (assign.Member, error) {
	m := assign.Member{ID: j.ID, Instance: j.Instance, Generation: -1}
	meta := kmsg.NewConsumerMemberMetadata()
	if err := meta.ReadFrom(j.Metadata); err != nil {
		return m, fmt.Errorf("read its subscription: %w", err)
	}
	m.Generation, m.Topics = meta.Generation, meta.Topics
	for _, t := range meta.OwnedPartitions {
		for _, n := range t.Partitions {
			m.Owned = append(m.Owned, assign.Partition{Topic: t.Topic, Num: n})
		}
	}
	var err error
	m.Data, err = assign.DecodeData(meta.UserData, meta.Topics)
	return m, err
}

// A GroupAssignment is the leader's assignment for the whole group.
type GroupAssignment struct {
	Plan assign.Plan
	// Unserved lists the topics that nobody reads from this rebalance on, because the members' programs disagree on
	// which sub-topology reads them. It is nil if the list is unchanged since the last rebalance.
	Unserved []string
}

// Balance assigns the tasks. partitions has the number of partitions of each topic.
func (r *Round) Balance(partitions map[string]int32) GroupAssignment {
	c := r.core
	d := GroupAssignment{Plan: assign.Balance(assign.Input{
		Members: r.members, Partitions: partitions, Last: c.last, Config: c.cfg,
	})}
	if !slices.Equal(c.unserved, d.Plan.Unserved) {
		c.unserved = d.Plan.Unserved
		d.Unserved = d.Plan.Unserved
	}
	return d
}

// Encode returns the encoded assignments of all members, in the order of Plan.Shares.
func (d *GroupAssignment) Encode() [][]byte {
	data := d.Plan.Encode()
	out := make([][]byte, len(data))
	for i, s := range d.Plan.Shares {
		msg := kmsg.NewConsumerMemberAssignment()
		for _, p := range s.Partitions { // sorted by topic
			if n := len(msg.Topics); n == 0 || msg.Topics[n-1].Topic != p.Topic {
				t := kmsg.NewConsumerMemberAssignmentTopic()
				t.Topic = p.Topic
				msg.Topics = append(msg.Topics, t)
			}
			t := &msg.Topics[len(msg.Topics)-1]
			t.Partitions = append(t.Partitions, p.Num)
		}
		msg.UserData = data[i]
		out[i] = msg.AppendTo(nil)
	}
	return out
}
