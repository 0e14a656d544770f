// SPDX-License-Identifier: Apache-2.0

package group

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A describeEvent asks for the description of one group, for a DescribeGroups
// request, versions 0-6; its reply is a kmsg.DescribeGroupsResponseGroup.
type describeEvent struct {
	token   token
	version int16
	group   string
}

func (e describeEvent) apply(c *core) {
	g := c.groups[e.group]
	d := kmsg.NewDescribeGroupsResponseGroup()
	d.Group = e.group
	if g == nil || !g.classic() {
		text := "Group " + e.group + " not found."
		if g != nil {
			text = "Group " + e.group + " is not a classic group."
		}
		d.State = deadState
		if e.version >= 6 { // KIP-1043
			d.ErrorCode, d.ErrorMessage = errGroupIDNotFound, &text
		}
		c.reply(g, e.token, d)
		return
	}
	d.State = g.state.String()
	d.ProtocolType = g.protocolType
	if g.state == stateStable {
		d.Protocol = g.protocol
	}
	for _, m := range g.members {
		dm := kmsg.NewDescribeGroupsResponseGroupMember()
		dm.MemberID, dm.InstanceID = m.id, m.instance
		dm.ClientID, dm.ClientHost = m.client.ID, m.client.Host
		if !g.abandoned { // as in Kafka, show no assignments after a generation that ended without any
			dm.MemberAssignment = m.assignment
		}
		if g.state == stateStable {
			dm.ProtocolMetadata = m.metadata(g.protocol)
		}
		d.Members = append(d.Members, dm)
	}
	c.reply(g, e.token, d)
}

// A listEvent asks for the groups of one partition of __consumer_offsets, for a ListGroups request, versions 0-5. Its
// reply is a []kmsg.ListGroupsResponseGroup, sorted by group id.
type listEvent struct {
	token  token
	states []string // the states to list (KIP-518); empty means all
	types  []string // the group types to list (KIP-848); empty means all
}

// The group types that ListGroups reports.
const (
	classicType  = "classic"
	consumerType = "consumer"
)

func (e listEvent) apply(c *core) {
	out := []kmsg.ListGroupsResponseGroup{}
	for _, id := range c.groupIDs() {
		g := c.groups[id]
		lg := kmsg.NewListGroupsResponseGroup()
		lg.Group, lg.ProtocolType = id, g.protocolType
		lg.GroupState, lg.GroupType = g.stateName(), classicType
		if g.modern != nil {
			lg.ProtocolType, lg.GroupType = consumerProtocol, consumerType
		}
		if g.kind != nil {
			lg.ProtocolType, lg.GroupType = g.kind.typeName(), g.kind.typeName()
		}
		if !matchesFilter(e.states, lg.GroupState) || !matchesFilter(e.types, lg.GroupType) {
			continue
		}
		out = append(out, lg)
	}
	c.reply(nil, e.token, out)
}

// matchesFilter reports whether s is in filter, ignoring case. An empty filter matches all.
func matchesFilter(filter []string, s string) bool {
	for _, f := range filter {
		if strings.EqualFold(f, s) {
			return true
		}
	}
	return len(filter) == 0
}

// A deleteEvent deletes one group that has no members, with its offsets, for
// a DeleteGroups request, versions 0-2; its reply is an error code.
type deleteEvent struct {
	token token
	group string
}

func (e deleteEvent) apply(c *core) {
	g := c.groups[e.group]
	switch {
	case g == nil:
		c.reply(nil, e.token, errGroupIDNotFound)
		return
	case !g.empty():
		c.reply(g, e.token, errNonEmptyGroup)
		return
	}
	for _, tp := range g.partitions() {
		c.dropOffset(g, tp)
	}
	for _, at := range c.transactions.pendingWhere(func(at groupPartition) bool { return at.group == e.group }) {
		c.dropWaiting(at)
	}
	c.deleteGroup(g)
	c.note(note{text: "group deleted", group: g.id})
	c.reply(g, e.token, errNone)
}
