// SPDX-License-Identifier: Apache-2.0

package group

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A syncEvent is a SyncGroup request, versions 0-5. The leader's request carries the assignment, which is written to
// the log before any member receives it.
type syncEvent struct {
	token token
	req   *kmsg.SyncGroupRequest
}

func (e syncEvent) apply(c *core) {
	g := c.groups[e.req.Group]
	if g != nil && g.modern != nil {
		e.syncModern(c, g)
		return
	}
	code := e.check(g)
	if code == errNone && g.state == statePreparing {
		code = errRebalanceInProgress
	}
	if code != errNone {
		c.reply(g, e.token, syncFailure(e.req.Version, code))
		return
	}
	m := g.byID[e.req.MemberID]
	delete(g.pendingSync, m.id)
	if len(g.pendingSync) == 0 {
		c.timers.Cancel(timerKey{kind: timerSync, group: g.id})
	}
	if g.state == stateStable {
		c.reply(g, e.token, syncReply(g, m, e.req.Version))
		return
	}
	c.answerSync(g, m, errRebalanceInProgress) // the member has given up on its older request
	m.sync = parked{e.token, e.req.Version}
	if g.leader == m.id {
		e.assign(c, g)
	}
}

// check returns an error code if the sender may not sync now.
func (e syncEvent) check(g *group) int16 {
	req := e.req
	if req.Group == "" {
		return errInvalidGroupID
	}
	if g == nil {
		return errUnknownMemberID
	}
	if code := g.validate(req.MemberID, req.InstanceID); code != errNone {
		return code
	}
	if req.Generation != g.generation {
		return errIllegalGeneration
	}
	if req.ProtocolType != nil && *req.ProtocolType != g.protocolType {
		return errInconsistentGroupProtocol
	}
	// During the join phase, g.protocol is still the protocol of the previous generation.
	if req.Protocol != nil && *req.Protocol != g.protocol {
		return errInconsistentGroupProtocol
	}
	return errNone
}

// assign stores the leader's assignment. Members that the leader omitted get an empty assignment, and unknown member
// ids are ignored.
func (e syncEvent) assign(c *core, g *group) {
	before := make([][]byte, len(g.members))
	for i, m := range g.members {
		before[i], m.assignment = m.assignment, nil
	}
	for _, a := range e.req.GroupAssignment {
		if m := g.byID[a.MemberID]; m != nil {
			m.assignment = bytes.Clone(a.MemberAssignment)
		}
	}
	g.transition(c, stateStable)
	if g.abandoned = !c.emitGroup(g); g.abandoned {
		// Store nothing, as if the leader had not synced. The error keeps the leader from retrying with the same
		// assignment.
		for i, m := range g.members {
			m.assignment = before[i]
			c.answerSync(g, m, errUnknownServerError)
		}
		c.prepareRebalance(g, "the assignment does not fit into a record")
		return
	}
	for _, m := range g.members {
		if m.sync.token != 0 {
			c.reply(g, m.sync.token, syncReply(g, m, m.sync.version))
			m.sync = parked{}
			c.keepAlive(g, m) // restart the session, which was suspended while the member waited
		}
	}
	c.note(note{text: "group is stable", group: g.id, generation: g.generation, members: len(g.members)})
}

// answerSync fails the parked SyncGroup request of m, if there is one.
func (c *core) answerSync(g *group, m *member, code int16) {
	if m.sync.token == 0 {
		return
	}
	c.reply(g, m.sync.token, syncFailure(m.sync.version, code))
	m.sync = parked{}
	c.keepAlive(g, m)
}

func syncFailure(version, code int16) *kmsg.SyncGroupResponse {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Version = version
	resp.ErrorCode = code
	return resp
}

func syncReply(g *group, m *member, version int16) *kmsg.SyncGroupResponse {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Version = version
	resp.ProtocolType = kmsg.StringPtr(g.protocolType)
	resp.Protocol = kmsg.StringPtr(g.protocol)
	resp.MemberAssignment = m.assignment
	return resp
}
