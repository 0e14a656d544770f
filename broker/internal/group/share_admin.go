// SPDX-License-Identifier: Apache-2.0

package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeShareGroup describes one share group. The caller fills in the authorized operations.
func (c *Coordinator) DescribeShareGroup(ctx context.Context, id string) kmsg.ShareGroupDescribeResponseGroup {
	return one(ctx, c, c.partitionOf(id), func(t token) event {
		return shareDescribeEvent{t, id}
	}, func(code int16) kmsg.ShareGroupDescribeResponseGroup {
		d := kmsg.NewShareGroupDescribeResponseGroup()
		d.GroupID, d.ErrorCode = id, code
		return d
	})
}

type shareDescribeEvent struct {
	token token
	group string
}

func (e shareDescribeEvent) apply(c *core) {
	g, s, f := c.shareGroupOf(e.group, false)
	d := kmsg.NewShareGroupDescribeResponseGroup()
	d.GroupID, d.ErrorCode, d.ErrorMessage = e.group, f.code, f.message()
	if f.code == errInvalidGroupID {
		d.ErrorMessage = nil // as in Kafka
	}
	if s != nil {
		d.GroupState, d.GroupEpoch, d.AssignmentEpoch, d.Assignor = s.stateName(), s.epoch, s.assignmentEpoch, shareAssignor
		for _, id := range s.ids() {
			d.Members = append(d.Members, s.members[id].describe(id, c.topics))
		}
	}
	c.reply(g, e.token, d)
}

func (m *shareMember) describe(id string, topics *Topics) kmsg.ShareGroupDescribeResponseGroupMember {
	d := kmsg.ShareGroupDescribeResponseGroupMember{
		MemberID: id, RackID: m.rack, MemberEpoch: m.epoch, ClientID: m.client.ID, ClientHost: m.client.Host, SubscribedTopicNames: m.topics,
	}
	for topic, of := range m.assigned.inOrder() {
		if t := topics.byID[topic]; t != nil {
			d.Assignment.TopicPartitions = append(d.Assignment.TopicPartitions,
				kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{TopicID: topic, Topic: t.Name, Partitions: of})
		}
	}
	return d
}

// CheckEmptyShareGroup returns an error code and its message unless id is a share group without members. If create is
// set and no group has that id, it adds the group.
func (c *Coordinator) CheckEmptyShareGroup(ctx context.Context, id string, create bool) (code int16, message *string) {
	f := one(ctx, c, c.partitionOf(id), func(t token) event {
		return shareEmptyEvent{t, id, create}
	}, func(code int16) fault { return fault{code: code} })
	return f.code, f.message()
}

type shareEmptyEvent struct {
	token  token
	group  string
	create bool
}

func (e shareEmptyEvent) apply(c *core) {
	g, s, f := c.shareGroupOf(e.group, e.create)
	if s != nil && !s.empty() {
		f = faultf(errNonEmptyGroup, "The group is not empty.")
	}
	c.reply(g, e.token, f)
}
