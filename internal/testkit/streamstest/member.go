// SPDX-License-Identifier: Apache-2.0

// Package streamstest simulates members of streams groups (KIP-1071) in tests. It builds requests and applies
// responses; the test passes them to a broker or directly to the coordinator's state machine.
package streamstest

import "github.com/twmb/franz-go/pkg/kmsg"

// A Member is a stream thread that applies each assignment immediately.
type Member struct {
	Group, ID, Process string
	Instance           *string
	Port               uint16 // of its endpoint; 0: none
	Topology           *kmsg.StreamsGroupHeartbeatRequestTopology

	Epoch, EndpointEpoch int32
	Tasks                kmsg.StreamsAssignment
}

// NewMember returns a member with its own process id and a word count topology. Subtopology 0 reads source and writes
// GROUP-words-repartition. Subtopology 1 reads that topic, and has the changelog GROUP-counts-changelog.
func NewMember(group, id, source string) *Member {
	repartition := group + "-words-repartition"
	changelog := kmsg.TopicInfo{Topic: group + "-counts-changelog", Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}
	return &Member{Group: group, ID: id, Process: id, EndpointEpoch: -1, Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{source}, RepartitionSinkTopics: []string{repartition}},
			{SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: repartition}}, StateChangelogTopics: []kmsg.TopicInfo{changelog}},
		},
	}}
}

// Heartbeat returns the next request of m. At epoch 0, m gives up its tasks and the request joins the group.
func (m *Member) Heartbeat() *kmsg.StreamsGroupHeartbeatRequest {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = m.Group, m.ID, m.Epoch, m.Instance
	req.EndpointInformationEpoch = m.EndpointEpoch
	if m.Epoch == 0 {
		m.Tasks = kmsg.StreamsAssignment{}
		req.RebalanceTimeoutMillis, req.Topology, req.ProcessID = 300_000, m.Topology, new(m.Process)
		if m.Port != 0 {
			req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "localhost", Port: m.Port}
		}
	}
	req.ActiveTasks = append([]kmsg.TaskIDs{}, m.Tasks.ActiveTasks...)
	req.StandbyTasks = append([]kmsg.TaskIDs{}, m.Tasks.StandbyTasks...)
	req.WarmupTasks = append([]kmsg.TaskIDs{}, m.Tasks.WarmupTasks...)
	return req
}

// Obey applies the epochs and the assignment of a heartbeat response, unless the response is an error.
func (m *Member) Obey(resp *kmsg.StreamsGroupHeartbeatResponse) {
	if resp.ErrorCode != 0 {
		return
	}
	m.Epoch, m.EndpointEpoch = resp.MemberEpoch, resp.EndpointInformationEpoch
	if resp.ActiveTasks != nil {
		m.Tasks = kmsg.StreamsAssignment{ActiveTasks: resp.ActiveTasks, StandbyTasks: resp.StandbyTasks, WarmupTasks: resp.WarmupTasks}
	}
}

// Description returns the request that sends the graph of the word count, which also has a global store.
func (m *Member) Description() *kmsg.StreamsGroupTopologyDescriptionUpdateRequest {
	const source, processor, sink = 1, 2, 3
	req := kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateRequest()
	req.Group, req.MemberID, req.TopologyEpoch = m.Group, m.ID, m.Topology.Epoch
	req.TopologyDescription.Subtopologies = []kmsg.TopologyDescriptionSubtopology{
		{SubtopologyID: "0", Nodes: []kmsg.TopologyDescriptionNode{
			{Name: "lines", NodeType: source, SourceTopics: m.Topology.Subtopologies[0].SourceTopics, Successors: []string{"to-words"}},
			{Name: "to-words", NodeType: sink, SinkTopic: new("words-repartition")}, // Java leaves out the group's prefix
		}},
		{SubtopologyID: "1", Nodes: []kmsg.TopologyDescriptionNode{
			{Name: "words", NodeType: source, SourceTopics: []string{"words-repartition"}, Successors: []string{"count"}},
			{Name: "count", NodeType: processor, Stores: []string{"counts"}},
		}},
	}
	req.TopologyDescription.GlobalStores = []kmsg.TopologyDescriptionGlobalStore{{
		Source:    kmsg.TopologyDescriptionNode{Name: "stop-words", NodeType: source, SourceTopics: []string{"stop"}, Successors: []string{"keep"}},
		Processor: kmsg.TopologyDescriptionNode{Name: "keep", NodeType: processor, Stores: []string{"stopped"}},
	}}
	return req
}
