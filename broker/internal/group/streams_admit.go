// SPDX-License-Identifier: Apache-2.0

package group

import (
	"bytes"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/group/tasks"
)

// checkStreamsHeartbeat validates the request without looking at the group. It runs outside the state machine, so it
// delays no other group.
func checkStreamsHeartbeat(req *kmsg.StreamsGroupHeartbeatRequest) fault {
	blank := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	invalid := func(text string) fault { return fault{errInvalidRequest, text} }
	joins, tells := req.MemberEpoch == epochJoin, req.ActiveTasks != nil
	switch {
	case blank(&req.MemberID):
		return invalid("MemberId can't be empty.")
	case blank(&req.Group):
		return invalid("GroupId can't be empty.")
	case blank(req.InstanceID):
		return invalid("InstanceId can't be empty.")
	case blank(req.RackID):
		return invalid("RackId can't be empty.")
	case len(req.Group) > maxString || len(req.MemberID) > maxString:
		return invalid("A name is too long for the keys of the offsets log.")
	case req.MemberEpoch < epochLeaveStatic:
		return invalid("MemberEpoch is invalid.")
	case req.MemberEpoch == epochLeaveStatic && req.InstanceID == nil:
		return invalid("InstanceId can't be null.")
	case tells != (req.StandbyTasks != nil) || tells != (req.WarmupTasks != nil):
		return invalid("ActiveTasks, StandbyTasks and WarmupTasks must be sent together.")
	case joins != (req.Topology != nil):
		return invalid("Topology must be sent when (re-)joining, and only then.")
	case !joins:
		return fault{}
	case req.RebalanceTimeoutMillis == -1:
		return invalid("RebalanceTimeoutMs must be provided in first request.")
	case !tells || len(req.ActiveTasks)+len(req.StandbyTasks)+len(req.WarmupTasks) > 0:
		return invalid("The lists of tasks must be empty when (re-)joining.")
	case slices.ContainsFunc(req.Topology.Subtopologies, func(s tasks.Subtopology) bool { return len(s.SourceTopicRegex) > 0 }):
		return invalid("A streams group can't subscribe to a pattern: name the topics, or use group.protocol=classic.")
	}
	if err := tasks.Check(req.Topology); err != nil {
		return faultf(errStreamsInvalidTopology, "The topology is invalid: %v.", err)
	}
	return fault{}
}

// admitJoin checks that the sender may join s. It returns the member whose place the sender takes: either the sender
// itself, if it rejoins, or a static member with the same instance id. For a new member it returns nil.
func (e streamsHeartbeatEvent) admitJoin(c *core, s *streamsGroup, cfg conf.Streams) (*streamsMember, fault) {
	req := e.req
	old := s.members[req.MemberID]
	if req.InstanceID != nil {
		if static := s.statics[*req.InstanceID]; static != nil && static != old {
			if static.epoch != epochLeaveStatic || old != nil {
				return nil, faultf(errUnreleasedInstanceID,
					"Instance id %s belongs to member %s until that leaves or its session ends.", *req.InstanceID, static.id)
			}
			old = static
		}
	}
	switch {
	case old == nil && len(s.members) >= cfg.MaxSize:
		return nil, faultf(errGroupMaxSizeReached, "The streams group has reached its limit of %d members.", cfg.MaxSize)
	case !c.fits(streamsTopologyRecord(req.Group, req.Topology, nil)):
		return nil, faultf(errStreamsInvalidTopology, "The topology takes more than %d bytes.", c.cfg.MaxRecordBytes)
	case !s.stopped() && req.Topology.Epoch >= s.topology.Epoch && !sameTopology(req.Topology, s.topology):
		return nil, fault{errInvalidRequest, "The topology differs from the one that the group's members run. " +
			"Stop all of them before the new version starts."}
	}
	return old, e.checkMeta(c, old)
}

// admitBeat returns the member that sent a regular heartbeat, or rejects the heartbeat. The member's previous epoch is
// accepted too if the sender runs only tasks that it owns: such a sender has merely missed a response.
func (e streamsHeartbeatEvent) admitBeat(c *core, s *streamsGroup, owned tasks.Set) (*streamsMember, fault) {
	m, f := s.member(e.req.MemberID, e.req.InstanceID)
	if f.code != errNone {
		return nil, f
	}
	if epoch := e.req.MemberEpoch; epoch != m.epoch && (epoch != m.previousEpoch || !m.covers(owned)) {
		return nil, faultf(errFencedMemberEpoch,
			"The member has sent epoch %d, but its epoch is %d. It must give up its tasks and rejoin.", epoch, m.epoch)
	}
	s.layOut(c.topics)
	var unknown []tasks.ID
	for id := range owned {
		if s.layout.Problem == nil && !s.layout.Has(id) && !m.holds(id) {
			unknown = append(unknown, id)
		}
	}
	if len(unknown) > 0 {
		id := slices.MinFunc(unknown, tasks.ID.Compare)
		return nil, faultf(errInvalidRequest, "The topology has no task %.100s_%d.", id.Subtopology, id.Partition)
	}
	return m, e.checkMeta(c, m)
}

// maxStreamsMeta limits the size of a member's metadata, in bytes. A member's endpoint is included in the responses to
// all other members.
const maxStreamsMeta = 64 << 10

// checkMeta rejects a sender whose metadata is too large. old may be nil.
func (e streamsHeartbeatEvent) checkMeta(c *core, old *streamsMember) fault {
	if r := streamsMemberRecord(e.req.Group, e.req.MemberID, e.meta(old)); len(r.Value) > maxStreamsMeta || !c.fits(r) {
		return faultf(errInvalidRequest, "The member's ids, endpoint and tags take more than %d bytes.", maxStreamsMeta)
	}
	offsets := slices.Concat(e.req.TaskOffsets, e.req.TaskEndOffsets)
	size := 0
	for i := range offsets {
		size += len(offsets[i].SubtopologyID)
	}
	if size > c.cfg.MaxRecordBytes {
		return faultf(errInvalidRequest, "The ids in the member's task offsets take more than %d bytes.", c.cfg.MaxRecordBytes)
	}
	return fault{}
}

// fits reports whether r is within MaxRecordBytes.
func (c *core) fits(r Record) bool { return len(r.Key)+len(r.Value) <= c.cfg.MaxRecordBytes }

// sameTopology reports whether a and b are equal, ignoring the order of their subtopologies.
func sameTopology(a, b *tasks.Topology) bool {
	sorted := func(t *tasks.Topology) []byte {
		return appendStructs(nil, sortedSubtopologies(t), appendSubtopology)
	}
	return a.Epoch == b.Epoch && bytes.Equal(sorted(a), sorted(b))
}

func sortedSubtopologies(t *tasks.Topology) []tasks.Subtopology {
	return slices.SortedFunc(slices.Values(t.Subtopologies), func(a, b tasks.Subtopology) int {
		return strings.Compare(a.SubtopologyID, b.SubtopologyID)
	})
}
