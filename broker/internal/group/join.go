// SPDX-License-Identifier: Apache-2.0

package group

import (
	"bytes"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A joinEvent is a JoinGroup request, versions 0-9.
//
// Since v4, a dynamic member without an id first gets an id with the error MEMBER_ID_REQUIRED (KIP-394). Since v5,
// members can be static (KIP-345). Since v9, a static leader that rejoins may skip computing the assignment (KIP-814).
type joinEvent struct {
	token  token
	client Client
	req    *kmsg.JoinGroupRequest
	fresh  string // random part of a new member id
}

func (e joinEvent) apply(c *core) {
	req := e.req
	if code := c.checkJoin(req); code != errNone {
		e.fail(c, nil, req.MemberID, code)
		return
	}
	protocols := ownProtocols(req.Protocols)
	g := c.groups[req.Group]
	if g == nil {
		if req.MemberID != "" {
			e.fail(c, nil, req.MemberID, errUnknownMemberID)
			return
		}
		if req.ProtocolType == "" || len(protocols) == 0 {
			e.fail(c, nil, "", errInconsistentGroupProtocol)
			return
		}
		g = c.create(req.Group)
	}
	if g.modern != nil && len(g.modern.members) > 0 {
		e.joinModern(c, g, protocols)
		return
	}
	if g.kind != nil && !(g.empty() && g.takesOffsets()) {
		e.fail(c, g, req.MemberID, errInconsistentGroupProtocol)
		return
	}
	if !g.classic() { // a group of another type is empty here, and becomes a classic group
		if req.MemberID != "" || req.ProtocolType == "" || len(protocols) == 0 {
			code := errInconsistentGroupProtocol
			if req.MemberID != "" {
				code = errUnknownMemberID
			}
			e.fail(c, g, req.MemberID, code)
			return
		}
		c.dropMetadata(g)
	}
	switch {
	case !c.acceptsJoin(g, req.MemberID):
		c.drop(g, req.MemberID)
		c.maybeCompleteJoin(g)
		e.fail(c, g, "", errGroupMaxSizeReached)
	case !g.supports(req.ProtocolType, protocols):
		e.fail(c, g, req.MemberID, errInconsistentGroupProtocol)
	case req.MemberID == "":
		e.newMember(c, g, protocols)
	case g.pendingJoin[req.MemberID]:
		if req.InstanceID != nil { // ids are given out to dynamic members only
			e.fail(c, g, req.MemberID, errUnknownMemberID)
			return
		}
		e.addMember(c, g, req.MemberID, protocols)
	default:
		e.rejoin(c, g, protocols)
	}
}

// checkJoin validates the request without looking at the group.
func (c *core) checkJoin(req *kmsg.JoinGroupRequest) int16 {
	session := time.Duration(req.SessionTimeoutMillis) * time.Millisecond
	switch {
	case req.Group == "" || len(req.Group) > maxString:
		return errInvalidGroupID
	case session < c.cfg.MinSessionTimeout || session > c.cfg.MaxSessionTimeout:
		return errInvalidSessionTimeout
	case req.InstanceID != nil && len(*req.InstanceID) > maxInstanceID:
		return errInvalidRequest
	case len(req.ProtocolType) > maxString:
		return errInconsistentGroupProtocol
	}
	for _, p := range req.Protocols {
		if len(p.Name) > maxString {
			return errInconsistentGroupProtocol
		}
	}
	return errNone
}

// A generated member id begins with the instance id or the client id. These limits leave room for its random suffix.
const (
	maxInstanceID = maxString - 64
	maxClientID   = 249
)

// acceptsJoin reports whether the group size limit allows the member with the given id to join. In the join phase only
// members that have rejoined count, so an oversized group loses the members that rejoin last.
func (c *core) acceptsJoin(g *group, id string) bool {
	m := g.byID[id]
	switch g.state {
	case stateEmpty:
		return true
	case statePreparing:
		return m != nil && m.join.token != 0 || g.joining < c.cfg.GroupMaxSize
	default:
		return m != nil || len(g.members) < c.cfg.GroupMaxSize
	}
}

// newMember serves a member that came without an id.
func (e joinEvent) newMember(c *core, g *group, protocols []kmsg.JoinGroupRequestProtocol) {
	if !g.persisted {
		g.since = c.nowMs()
		c.emitGroup(g) // so that the group is still there after a restart
	}
	if e.req.InstanceID != nil {
		id := *e.req.InstanceID + "-" + e.fresh
		if old, ok := g.statics[*e.req.InstanceID]; ok {
			e.replaceStatic(c, g, g.byID[old], id, protocols)
			return
		}
		e.addMember(c, g, id, protocols)
		return
	}
	name := e.client.ID
	if len(name) > maxClientID {
		name = name[:maxClientID]
	}
	id := name + "-" + e.fresh
	if e.req.Version < 4 {
		e.addMember(c, g, id, protocols)
		return
	}
	g.pendingJoin[id] = true
	c.timers.Set(timerKey{timerSession, g.id, id}, c.now.Add(millis(e.req.SessionTimeoutMillis)))
	e.fail(c, g, id, errMemberIDRequired)
}

// addMember adds the sender as a member with the given id. Its request then waits for the rebalance.
func (e joinEvent) addMember(c *core, g *group, id string, protocols []kmsg.JoinGroupRequestProtocol) {
	m := &member{id: id, instance: e.req.InstanceID, isNew: true}
	e.update(m)
	m.protocols = protocols
	if g.state == statePreparing && g.previous == stateEmpty {
		g.joinedSince = true
	}
	if len(g.members) == 0 {
		g.protocolType = e.req.ProtocolType
	}
	g.add(m)
	c.timers.Set(timerKey{timerSession, g.id, id}, c.now.Add(newMemberJoinTimeout))
	c.rebalanceOrComplete(g, "member "+id+" joins")
}

// rejoin serves a sender that claims an existing member id.
func (e joinEvent) rejoin(c *core, g *group, protocols []kmsg.JoinGroupRequestProtocol) {
	id := e.req.MemberID
	if code := g.validate(id, e.req.InstanceID); code != errNone {
		e.fail(c, g, id, code)
		return
	}
	m := g.byID[id]
	switch {
	case g.state == stateCompleting && m.matches(protocols):
		// The response to its first join may have been lost.
		c.reply(g, e.token, joinReply(g, m, e.req.Version))
	case g.state == stateStable && g.leader != id && m.matches(protocols):
		c.reply(g, e.token, joinReply(g, m, e.req.Version))
	default:
		// A leader rejoins a stable group to trigger a rebalance. The leader has seen a change that its JoinGroup
		// metadata does not show, such as new partitions.
		e.park(c, g, m, protocols)
		c.rebalanceOrComplete(g, "member "+id+" rejoins")
	}
}

// park updates m from the request and holds the request until the join phase ends.
func (e joinEvent) park(c *core, g *group, m *member, protocols []kmsg.JoinGroupRequestProtocol) {
	if m.join.token != 0 {
		// The member has given up on its older request.
		c.answerJoin(g, m, joinFailure(m.join.version, m.id, errRebalanceInProgress))
	}
	e.update(m)
	g.setProtocols(m, protocols)
	g.joining++
}

// update copies the client and the timeouts from the request to m, and records the request as waiting.
func (e joinEvent) update(m *member) {
	m.client = e.client
	m.sessionTimeout = millis(e.req.SessionTimeoutMillis)
	m.rebalanceTimeout = m.sessionTimeout // v0 has only one timeout
	if e.req.Version > 0 {
		m.rebalanceTimeout = max(0, millis(e.req.RebalanceTimeoutMillis))
	}
	m.join = parked{e.token, e.req.Version}
}

// replaceStatic replaces m with the sender, which has the same instance id. A stable group does not rebalance if the
// selected protocol and the subscription stay the same.
func (e joinEvent) replaceStatic(c *core, g *group, m *member, id string, protocols []kmsg.JoinGroupRequestProtocol) {
	c.answerJoin(g, m, joinFailure(m.join.version, m.id, errFencedInstanceID))
	c.answerSync(g, m, errFencedInstanceID)
	c.timers.Cancel(timerKey{timerSession, g.id, m.id})
	leaderBefore := g.leader
	sameTopics := sameSubscription(g, m, protocols)
	g.rename(m, id)
	m.isNew = false
	c.keepAlive(g, m)
	e.park(c, g, m, protocols)

	switch {
	case g.state == stateStable && g.selectProtocol() == g.protocol && sameTopics:
		if !c.emitGroup(g) {
			c.rebalanceOrComplete(g, "the group does not fit into a record")
			return
		}
		resp := joinReply(g, m, e.req.Version)
		switch {
		case e.req.Version >= 9:
			resp.SkipAssignment = g.leader == id
		case leaderBefore != g.leader:
			// An old client does not support SkipAssignment. It must not learn that it is the leader, or it would
			// compute an assignment that no member waits for.
			resp.LeaderID, resp.Members = leaderBefore, nil
		}
		c.answerJoin(g, m, resp)
	case g.state == stateStable, g.state == stateCompleting:
		// The group is waiting for the leader's assignment, which may name only the old id, so rebalance again.
		c.prepareRebalance(g, "static member "+id+" took over")
	default:
		c.maybeCompleteJoin(g)
	}
}

// sameSubscription reports whether a joining member's protocols name the same topics that m subscribes to. Only the
// metadata of consumers can be parsed here. As in Kafka, other protocol types count as unchanged.
func sameSubscription(g *group, m *member, protocols []kmsg.JoinGroupRequestProtocol) bool {
	if g.protocolType != consumerProtocol {
		return true
	}
	before, ok := subscribedTopics(m.metadata(g.protocol))
	if !ok {
		return true
	}
	for _, p := range protocols {
		if p.Name == g.protocol {
			after, ok := subscribedTopics(p.Metadata)
			slices.Sort(before)
			slices.Sort(after)
			return !ok || slices.Equal(slices.Compact(before), slices.Compact(after))
		}
	}
	return true
}

// fail replies with an error code.
func (e joinEvent) fail(c *core, g *group, memberID string, code int16) {
	c.reply(g, e.token, joinFailure(e.req.Version, memberID, code))
}

func joinFailure(version int16, memberID string, code int16) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Version = version
	resp.ErrorCode = code
	resp.MemberID = memberID
	return resp
}

// joinReply builds the JoinGroup response for m in the current generation. Only the leader gets the member list.
func joinReply(g *group, m *member, version int16) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Version = version
	resp.Generation = g.generation
	resp.ProtocolType = kmsg.StringPtr(g.protocolType)
	resp.Protocol = kmsg.StringPtr(g.protocol)
	resp.LeaderID = g.leader
	resp.MemberID = m.id
	if g.leader == m.id {
		for _, o := range g.members {
			rm := kmsg.NewJoinGroupResponseMember()
			rm.MemberID = o.id
			rm.InstanceID = o.instance
			rm.ProtocolMetadata = o.metadata(g.protocol)
			resp.Members = append(resp.Members, rm)
		}
	}
	return resp
}

// answerJoin replies to the parked JoinGroup request of m, if there is one.
func (c *core) answerJoin(g *group, m *member, resp *kmsg.JoinGroupResponse) {
	if m.join.token == 0 {
		return
	}
	c.reply(g, m.join.token, resp)
	m.join = parked{}
	g.joining--
}

// ownProtocols returns a deep copy of protocols without duplicate names.
func ownProtocols(protocols []kmsg.JoinGroupRequestProtocol) []kmsg.JoinGroupRequestProtocol {
	own := make([]kmsg.JoinGroupRequestProtocol, 0, len(protocols))
	seen := make(map[string]bool, len(protocols))
	for _, p := range protocols {
		if !seen[p.Name] {
			seen[p.Name] = true
			own = append(own, kmsg.JoinGroupRequestProtocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
		}
	}
	return own
}

func millis(ms int32) time.Duration { return time.Duration(ms) * time.Millisecond }
