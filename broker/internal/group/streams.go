// SPDX-License-Identifier: Apache-2.0

package group

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/group/tasks"
)

// A streamsGroup is the state of a streams group (KIP-1071). Its members are the stream threads of one application.
//
// It works like a consumer group that assigns tasks instead of partitions. The epoch is incremented when members,
// topics or configs change, or when a warm-up task has caught up with its changelogs. Target assignments (targets) are
// computed for the new epoch (streams_targets.go), and each member converges to its target through its own heartbeats
// (streams_reconcile.go).
type streamsGroup struct {
	epoch           int32
	basis           streamsBasis // as of the start of the current epoch
	assignmentEpoch int32        // epoch of the targets; less than epoch if they are out of date
	assignmentTime  int64        // when the targets were computed, ms since the Unix epoch
	topology        *tasks.Topology
	description     *kmsg.TopologyDescription // KIP-1331; nil until a member has sent it
	members         map[string]*streamsMember
	targets         map[string]tasks.Set // by member id

	// The remaining fields are not stored in the log.
	statics  map[string]*streamsMember     // by instance id
	holders  map[tasks.ID][]*streamsMember // members that own each task in any role, or have yet to revoke it
	layout   *tasks.Layout                 // the topology, resolved against the snapshot below
	hash     int64                         // hash of the topology's topics in that snapshot
	seen     *Topics                       // the latest snapshot of all topics that the group has used
	shutdown string                        // the member that requested an application shutdown
	nextAsk  time.Time                     // until then no member is asked for the description

	endpointEpoch int32
	endpoints     []endpointPartitions // cached for endpointEpoch; nil until a member needs them
}

// A streamsBasis holds the inputs of the target assignment other than the members.
type streamsBasis struct {
	hash      int64
	validated int32 // the topology's epoch if all its topics are ready, else -1
	configs   map[string]string
}

// A streamsMember is one member of a streams group. Its maps are replaced, never changed.
type streamsMember struct {
	id string
	streamsMeta
	streamsState

	// For each task, offsets holds the sum of the restored changelog offsets, and ends holds the sum of the changelog
	// end offsets. Neither is stored in the log.
	offsets, ends map[tasks.ID]int64
	silent        bool // the member's protocol version does not report these offsets
}

// streamsMeta is the metadata that a member sends about itself.
type streamsMeta struct {
	instance, rack   *string
	client           Client
	rebalanceTimeout time.Duration
	topologyEpoch    int32
	process          string
	endpoint         *endpoint // application.server
	tags             map[string]string
}

// streamsState is the reconciliation state of a member.
type streamsState struct {
	state         memberState
	epoch         int32 // the member epoch; -2 for a static member that has left for now
	previousEpoch int32
	assigned      tasks.Set
	revoking      tasks.Set          // an active task that becomes a standby is both assigned and being revoked
	since         map[tasks.ID]int32 // the epoch in which each active task was assigned, even if it is being revoked
}

func newStreamsGroup() *streamsGroup {
	return &streamsGroup{
		epoch: 1, assignmentEpoch: 1, basis: streamsBasis{validated: -1}, topology: new(tasks.Topology),
		members: make(map[string]*streamsMember), targets: make(map[string]tasks.Set),
		statics: make(map[string]*streamsMember), holders: make(map[tasks.ID][]*streamsMember),
	}
}

// streamsGroup returns the streams group with the given id, or a fault if the group is missing or has another type.
func (c *core) streamsGroup(id string) (*group, *streamsGroup, fault) {
	g := c.groups[id]
	s, ok := kindOf[*streamsGroup](g)
	switch {
	case g == nil:
		return nil, nil, faultf(errGroupIDNotFound, "Group %s not found.", id)
	case !ok:
		return g, nil, faultf(errGroupIDNotFound, "Group %s is not a streams group.", id)
	}
	return g, s, fault{}
}

func (s *streamsGroup) typeName() string { return "streams" }

func (s *streamsGroup) empty() bool { return len(s.members) == 0 }

// stopped reports whether no member is running, that is, all are static members that have left for a restart.
func (s *streamsGroup) stopped() bool {
	for _, m := range s.members {
		if m.epoch != epochLeaveStatic {
			return false
		}
	}
	return true
}

func (s *streamsGroup) ids() []string { return slices.Sorted(maps.Keys(s.members)) }

func (s *streamsGroup) stateName() string {
	switch {
	case s.empty():
		return "Empty"
	case s.basis.validated != s.topology.Epoch:
		return "NotReady"
	case s.epoch > s.assignmentEpoch:
		return "Assigning"
	}
	for _, m := range s.members {
		if m.state != memberStable || m.epoch != s.assignmentEpoch {
			return "Reconciling"
		}
	}
	return "Stable"
}

func (s *streamsGroup) loaded(c *core, g *group) {
	s.layOut(c.topics)
	// Members remember an endpoint epoch from before the restart. Derive the new epoch from the clock, so that it does
	// not repeat an old one.
	s.endpointEpoch = int32(c.nowMs() & math.MaxInt32)
	session := c.cfg.Streams(g.id).SessionTimeout
	for _, id := range s.ids() {
		c.timers.Set(timerKey{timerSession, g.id, id}, c.now.Add(session))
		s.members[id].timeRevocation(c, g)
	}
}

func (s *streamsGroup) timeout(c *core, g *group, key timerKey) {
	switch key.kind {
	case timerSession:
		s.evict(c, g, s.members[key.member], "its session ended")
	case timerRevoke:
		s.evict(c, g, s.members[key.member], "it did not revoke its tasks in time")
	default: // the initial rebalance delay is over, so the next heartbeat computes the assignment
	}
}

func (s *streamsGroup) drop(c *core, g *group) {
	// A damaged log may have left targets that have no member.
	for _, id := range slices.Sorted(maps.Keys(s.targets)) {
		c.emit(g, tombstone(keyStreamsTarget, g.id, id))
	}
	c.emit(g, groupKeyTombstone(keyStreamsTargetEpoch, g.id))
	c.emit(g, groupKeyTombstone(keyStreamsTopology, g.id))
	c.emit(g, groupKeyTombstone(keyStreamsEpoch, g.id))
}

// evict removes m, so that the other members get its tasks.
func (s *streamsGroup) evict(c *core, g *group, m *streamsMember, reason string) {
	s.dropMember(c, g, m)
	c.note(note{text: "member leaves the streams group", group: g.id, member: m.id, reason: reason})
	s.nextEpoch(c, g)
	if s.empty() {
		c.timers.Cancel(timerKey{kind: timerJoin, group: g.id})
		s.setAssigned(c, g, 0)
	}
}

// evictNamed removes the members that an admin client names in a LeaveGroup request. It returns one error code per
// member, in request order.
func (s *streamsGroup) evictNamed(c *core, g *group, named []kmsg.LeaveGroupRequestMember) []int16 {
	codes := make([]int16, len(named))
	for i, n := range named {
		if n.InstanceID != nil && s.statics[*n.InstanceID] != nil {
			n.MemberID = cmp.Or(n.MemberID, s.statics[*n.InstanceID].id)
		}
		m, f := s.member(n.MemberID, n.InstanceID)
		if codes[i] = f.code; f.code == errNone {
			s.evict(c, g, m, "an administrator removed it")
		}
	}
	return codes
}

// member returns the member that a request names.
func (s *streamsGroup) member(id string, instance *string) (*streamsMember, fault) {
	m := s.members[id]
	switch {
	case instance == nil && m == nil:
		return nil, faultf(errUnknownMemberID, "Member %s is not a member of the group.", id)
	case instance == nil:
	case s.statics[*instance] == nil:
		return nil, faultf(errUnknownMemberID, "Instance id %s is unknown.", *instance)
	case s.statics[*instance] != m:
		return nil, faultf(errFencedInstanceID, "Instance id %s belongs to member %s now.", *instance, s.statics[*instance].id)
	}
	return m, fault{}
}

// dropMember removes m with its records and timers.
func (s *streamsGroup) dropMember(c *core, g *group, m *streamsMember) {
	c.cancelTimers(g, m.id)
	s.remove(m)
	delete(s.targets, m.id)
	c.emit(g, tombstone(keyStreamsCurrent, g.id, m.id))
	c.emit(g, tombstone(keyStreamsTarget, g.id, m.id))
	c.emit(g, tombstone(keyStreamsMember, g.id, m.id))
}

// add returns the member with the given id, and creates it if it is missing.
func (s *streamsGroup) add(id string) *streamsMember {
	if s.members[id] == nil {
		s.members[id] = &streamsMember{id: id}
	}
	return s.members[id]
}

func (s *streamsGroup) remove(m *streamsMember) {
	s.putMeta(m, streamsMeta{})
	s.putState(m, streamsState{})
	delete(s.members, m.id)
}

// putMeta sets the metadata of m, and updates the group's lookup maps.
func (s *streamsGroup) putMeta(m *streamsMember, meta streamsMeta) {
	if m.instance != nil && s.statics[*m.instance] == m {
		delete(s.statics, *m.instance)
	}
	if meta.instance != nil {
		s.statics[*meta.instance] = m
	}
	if m.endpoint != nil || meta.endpoint != nil {
		s.outdateEndpoints()
	}
	m.streamsMeta = meta
}

// putState sets the reconciliation state of m, and updates the group's lookup maps. During the replay of a compacted
// log, a task may be active on several members.
func (s *streamsGroup) putState(m *streamsMember, state streamsState) {
	for _, set := range []tasks.Set{m.assigned, m.revoking} {
		for id := range set {
			s.holders[id] = slices.DeleteFunc(s.holders[id], func(h *streamsMember) bool { return h == m })
			if len(s.holders[id]) == 0 {
				delete(s.holders, id)
			}
		}
	}
	for _, set := range []tasks.Set{state.assigned, state.revoking} {
		for id := range set {
			s.holders[id] = append(s.holders[id], m)
		}
	}
	if m.endpoint != nil && !maps.Equal(m.assigned, state.assigned) {
		s.outdateEndpoints()
	}
	m.streamsState = state
}
