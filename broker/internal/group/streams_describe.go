// SPDX-License-Identifier: Apache-2.0

package group

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/group/tasks"
)

// A streamsDescribeEvent asks for one group of a StreamsGroupDescribe request, versions 0-1. Its reply is a
// kmsg.StreamsGroupDescribeResponseGroup.
type streamsDescribeEvent struct {
	token       token
	group       string
	description bool // whether to include the graph of processors
}

// Values of TopologyDescriptionStatus.
const (
	descriptionNotStored = 1
	descriptionAvailable = 3
)

func (e streamsDescribeEvent) apply(c *core) {
	g, s, f := c.streamsGroup(e.group)
	if e.group == "" {
		f = fault{code: errInvalidGroupID}
	}
	d := describedStreamsGroup(e.group, f)
	if f.code != errNone {
		c.reply(g, e.token, d)
		return
	}
	s.layOut(c.topics)
	d.State, d.Epoch, d.AssignmentEpoch, d.AssignorName = s.stateName(), s.epoch, s.assignmentEpoch, new(tasks.Assignor)
	d.Topology = s.describedTopology()
	for _, id := range s.ids() {
		d.Members = append(d.Members, s.members[id].described(s.targets[id]))
	}
	switch {
	case !e.description:
	case s.description == nil:
		d.TopologyDescriptionStatus = descriptionNotStored
	default:
		d.TopologyDescriptionStatus = descriptionAvailable
		d.TopologyDescription = (*kmsg.StreamsGroupDescribeResponseGroupTopologyDescription)(s.description)
	}
	c.reply(g, e.token, d)
}

func describedStreamsGroup(id string, f fault) kmsg.StreamsGroupDescribeResponseGroup {
	d := kmsg.NewStreamsGroupDescribeResponseGroup()
	d.Group, d.ErrorCode, d.ErrorMessage = id, f.code, f.message()
	return d
}

// describedTopology returns the topology in sorted order. Once all topics of the group exist, internal topics are
// described with their actual partition counts.
func (s *streamsGroup) describedTopology() *kmsg.StreamsGroupDescribeResponseGroupTopology {
	internal := func(topics []kmsg.TopicInfo) []kmsg.TopicInfo {
		topics = slices.SortedFunc(slices.Values(topics), func(a, b kmsg.TopicInfo) int { return strings.Compare(a.Topic, b.Topic) })
		for i := range topics {
			if s.layout.Problem == nil {
				topics[i].NumPartitions = s.seen.partitionCount(topics[i].Topic)
			}
		}
		return topics
	}
	subtopologies := make([]kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology, len(s.topology.Subtopologies))
	for i, sub := range sortedSubtopologies(s.topology) {
		d := &subtopologies[i]
		d.SubtopologyID, d.SourceTopics = sub.SubtopologyID, slices.Sorted(slices.Values(sub.SourceTopics))
		d.RepartitionSinkTopics = slices.Sorted(slices.Values(sub.RepartitionSinkTopics))
		d.StateChangelogTopics, d.RepartitionSourceTopics = internal(sub.StateChangelogTopics), internal(sub.RepartitionSourceTopics)
	}
	return &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: s.topology.Epoch, Subtopologies: subtopologies}
}

func (m *streamsMember) described(target tasks.Set) kmsg.StreamsGroupDescribeResponseGroupMember {
	d := kmsg.StreamsGroupDescribeResponseGroupMember{
		MemberID: m.id, MemberEpoch: m.epoch, InstanceID: m.instance, RackID: m.rack,
		ClientID: m.client.ID, ClientHost: m.client.Host, TopologyEpoch: m.topologyEpoch, ProcessID: m.process,
		TaskOffsets: listedOffsets(m.offsets), TaskEndOffsets: listedOffsets(m.ends),
		Assignment: m.assigned.Lists(), TargetAssignment: target.Lists(),
	}
	if m.endpoint != nil {
		d.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: m.endpoint.host, Port: m.endpoint.port}
	}
	for _, key := range slices.Sorted(maps.Keys(m.tags)) {
		d.ClientTags = append(d.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: key, Value: m.tags[key]})
	}
	return d
}

func listedOffsets(offsets map[tasks.ID]int64) (list []kmsg.TaskOffset) {
	for _, id := range slices.SortedFunc(maps.Keys(offsets), tasks.ID.Compare) {
		list = append(list, kmsg.TaskOffset{SubtopologyID: id.Subtopology, Partition: id.Partition, Offset: offsets[id]})
	}
	return list
}
