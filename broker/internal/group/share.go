// SPDX-License-Identifier: Apache-2.0

package group

import (
	"maps"
	"slices"
)

// A shareGroup holds the members of a share group (KIP-932). Several members may read one partition, so a member gets
// its target assignment with its next heartbeat, without waiting for revocations. The delivery state of records is in
// package share.
type shareGroup struct {
	epoch           int32 // incremented when members, subscriptions or their topics change
	hash            int64 // hash of the subscribed topics
	assignmentEpoch int32 // epoch of the targets; less than epoch if they are out of date
	members         map[string]*shareMember
	seen            *Topics // the snapshot of all topics that hash was computed from
}

type shareMember struct {
	rack   *string
	client Client
	topics []string // sorted, without duplicates

	epoch, previousEpoch int32
	assigned, target     partitions // replaced, never changed
}

// newShareGroup returns an empty group. Its epochs begin at 1, as in Kafka.
func newShareGroup() *shareGroup {
	return &shareGroup{epoch: 1, assignmentEpoch: 1, members: make(map[string]*shareMember)}
}

func (s *shareGroup) typeName() string { return "share" }

func (s *shareGroup) stateName() string {
	if s.empty() {
		return "Empty"
	}
	return "Stable"
}

func (s *shareGroup) empty() bool { return len(s.members) == 0 }

func (s *shareGroup) ids() []string { return slices.Sorted(maps.Keys(s.members)) }

// member returns the member with the given id, and adds it if it is missing.
func (s *shareGroup) member(id string) *shareMember {
	if s.members[id] == nil {
		s.members[id] = &shareMember{}
	}
	return s.members[id]
}

func (s *shareGroup) loaded(c *core, g *group) {
	for id := range s.members {
		c.timers.Set(timerKey{timerSession, g.id, id}, c.now.Add(c.cfg.Share(g.id).SessionTimeout))
	}
}

func (s *shareGroup) timeout(c *core, g *group, key timerKey) {
	s.remove(c, g, key.member)
	c.note(note{text: "member evicted", group: g.id, member: key.member, reason: "its session ended"})
}

func (s *shareGroup) drop(c *core, g *group) {
	c.emit(g, groupKeyTombstone(keyShareTargetEpoch, g.id))
	c.emit(g, groupKeyTombstone(keyShareEpoch, g.id))
}

// shareGroupOf returns the share group with the given id. If create is set and no group has that id, it adds the group.
func (c *core) shareGroupOf(id string, create bool) (*group, *shareGroup, fault) {
	g := c.groups[id]
	s, ok := kindOf[*shareGroup](g)
	switch {
	case id == "" || len(id) > maxString:
		return nil, nil, faultf(errInvalidGroupID, "The group id must have 1 to %d characters.", maxString)
	case g == nil && create:
		s = newShareGroup()
		g = c.adopt(id, s)
		c.emit(g, s.epochRecord(id))
	case g == nil:
		return nil, nil, faultf(errGroupIDNotFound, "Group %s not found.", id)
	case !ok:
		return nil, nil, faultf(errGroupIDNotFound, "Group %s is not a share group.", id)
	}
	return g, s, fault{}
}

func (s *shareGroup) remove(c *core, g *group, id string) {
	delete(s.members, id)
	c.timers.Cancel(timerKey{timerSession, g.id, id})
	for _, key := range []int16{keyShareCurrent, keyShareTarget, keyShareMember} {
		c.emit(g, tombstone(key, g.id, id))
	}
	s.refresh(c, g, true)
	if s.empty() {
		s.assign(c, g)
	}
}

// refresh begins a new epoch if the subscriptions or their topics have changed.
func (s *shareGroup) refresh(c *core, g *group, changed bool) {
	if !changed && s.seen == c.topics {
		return
	}
	s.seen = c.topics
	if hash := c.topics.hash(slices.Sorted(maps.Keys(s.readers()))); changed || hash != s.hash {
		s.epoch, s.hash = s.epoch+1, hash
		c.emit(g, s.epochRecord(g.id))
	}
}

// readers returns the ids of the members that subscribe to each topic, in order.
func (s *shareGroup) readers() map[string][]string {
	readers := make(map[string][]string)
	for _, id := range s.ids() {
		for _, topic := range s.members[id].topics {
			readers[topic] = append(readers[topic], id)
		}
	}
	return readers
}

// assign brings the targets up to date.
func (s *shareGroup) assign(c *core, g *group) {
	if s.assignmentEpoch == s.epoch {
		return
	}
	targets := s.newTargets(c.topics)
	for _, id := range s.ids() {
		if m := s.members[id]; !m.target.equal(targets[id]) {
			m.target = targets[id]
			c.emit(g, m.targetRecord(g.id, id))
		}
	}
	s.assignmentEpoch = s.epoch
	c.emit(g, s.targetEpochRecord(g.id))
}
