// SPDX-License-Identifier: Apache-2.0

package group

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MaxShareMemberID is the maximum length of a share group member id, which is the length of a UUID.
const MaxShareMemberID = 36

// ShareGroupHeartbeat lets a member of a share group join, stay or leave. It returns once the change is in the log.
func (c *Coordinator) ShareGroupHeartbeat(ctx context.Context, client Client, req *kmsg.ShareGroupHeartbeatRequest) *kmsg.ShareGroupHeartbeatResponse {
	return one(ctx, c, c.partitionOf(req.GroupID), func(t token) event {
		return shareHeartbeatEvent{t, client, req}
	}, func(code int16) *kmsg.ShareGroupHeartbeatResponse {
		return &kmsg.ShareGroupHeartbeatResponse{Version: req.Version, ErrorCode: code}
	})
}

type shareHeartbeatEvent struct {
	token  token
	client Client
	req    *kmsg.ShareGroupHeartbeatRequest
}

func (e shareHeartbeatEvent) apply(c *core) {
	resp := e.req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	f := e.check(c)
	if f.code == errNone {
		f = e.answer(c, resp)
	}
	resp.ErrorCode, resp.ErrorMessage = f.code, f.message()
	c.reply(c.groups[e.req.GroupID], e.token, resp)
}

func (e shareHeartbeatEvent) check(c *core) fault {
	req := e.req
	said := shareMember{rack: req.RackID, client: e.client, topics: req.SubscribedTopicNames}
	switch {
	case strings.TrimSpace(req.MemberID) == "" || len(req.MemberID) > MaxShareMemberID:
		return faultf(errInvalidRequest, "The member id must have 1 to %d characters.", MaxShareMemberID)
	case strings.TrimSpace(req.GroupID) == "":
		return faultf(errInvalidRequest, "The group id is empty.")
	case req.RackID != nil && (strings.TrimSpace(*req.RackID) == "" || len(*req.RackID) > maxString):
		return faultf(errInvalidRequest, "The rack must have 1 to %d characters.", maxString)
	case req.MemberEpoch == 0 && len(req.SubscribedTopicNames) == 0:
		return faultf(errInvalidRequest, "A member that joins must subscribe to a topic.")
	case req.MemberEpoch < -1:
		return faultf(errInvalidRequest, "The member epoch %d is invalid.", req.MemberEpoch)
	case len(said.record("", "").Value) > c.cfg.MaxRecordBytes:
		return faultf(errInvalidRequest, "The subscription is longer than %d bytes.", c.cfg.MaxRecordBytes)
	}
	return fault{}
}

func (e shareHeartbeatEvent) answer(c *core, resp *kmsg.ShareGroupHeartbeatResponse) fault {
	id, epoch := e.req.MemberID, e.req.MemberEpoch
	g, s, f := c.shareGroupOf(e.req.GroupID, epoch == 0)
	if f.code != errNone {
		return f
	}
	cfg, m := c.cfg.Share(g.id), s.members[id]
	switch {
	case m == nil && epoch != 0:
		return faultf(errUnknownMemberID, "Member %s is not a member of group %s.", id, g.id)
	case m == nil && len(s.members) >= cfg.MaxSize:
		return faultf(errGroupMaxSizeReached, "The share group has %d members already (group.share.max.size).", len(s.members))
	case m == nil:
		m = s.member(id)
		c.note(note{text: "member joined", group: g.id, member: id, members: len(s.members)})
	case epoch == -1:
		s.remove(c, g, id)
		c.note(note{text: "member left", group: g.id, member: id})
		resp.MemberID, resp.MemberEpoch = &id, epoch
		return fault{}
	case epoch != 0 && epoch != m.epoch && epoch != m.previousEpoch:
		return faultf(errFencedMemberEpoch, "The member has the epoch %d, not %d, and must join again.", m.epoch, epoch)
	}
	s.refresh(c, g, e.update(c, g, m))
	s.assign(c, g)
	// A member that sends its previous epoch has missed a response, and possibly an assignment.
	if epoch != m.epoch || e.req.SubscribedTopicNames != nil || !m.assigned.equal(m.target) {
		resp.Assignment = shareAssignment(m.target)
	}
	if m.epoch != s.epoch {
		m.epoch, m.previousEpoch, m.assigned = s.epoch, m.epoch, m.target
		c.emit(g, m.currentRecord(g.id, id))
	}
	c.timers.Set(timerKey{timerSession, g.id, id}, c.now.Add(cfg.SessionTimeout))
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = &id, m.epoch, int32(cfg.HeartbeatInterval.Milliseconds())
	return fault{}
}

// update stores the member's metadata and reports whether its subscription changed.
func (e shareHeartbeatEvent) update(c *core, g *group, m *shareMember) bool {
	old := *m
	m.client = e.client
	if e.req.RackID != nil {
		m.rack = e.req.RackID
	}
	if e.req.SubscribedTopicNames != nil {
		m.topics = distinct(slices.Clone(e.req.SubscribedTopicNames))
	}
	changed := !slices.Equal(old.topics, m.topics)
	if changed || old.client != m.client || !equalPtr(old.rack, m.rack) {
		c.emit(g, m.record(g.id, e.req.MemberID))
	}
	return changed
}

func shareAssignment(p partitions) *kmsg.ShareGroupHeartbeatResponseAssignment {
	a := new(kmsg.ShareGroupHeartbeatResponseAssignment)
	for id, of := range p.inOrder() {
		a.TopicPartitions = append(a.TopicPartitions, kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: id, Partitions: of})
	}
	return a
}
