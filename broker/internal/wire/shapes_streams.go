// SPDX-License-Identifier: Apache-2.0

package wire

// streamsShapes are the requests of streams groups.
var streamsShapes = map[int16]shape{
	88: {flexible: 0, fields: []field{ // StreamsGroupHeartbeat
		{k: str}, // GroupId
		{k: str}, // MemberId
		{k: i32}, // MemberEpoch
		{k: i32}, // EndpointInformationEpoch
		{k: str}, // InstanceId
		{k: str}, // RackId
		{k: i32}, // RebalanceTimeoutMs
		{k: maybe, sub: []field{ // Topology
			{k: i32},                    // Epoch
			{k: list, sub: subtopology}, // Subtopologies
		}},
		{k: list, null: true, sub: taskIDs},          // ActiveTasks
		{k: list, null: true, sub: taskIDs},          // StandbyTasks
		{k: list, null: true, sub: taskIDs},          // WarmupTasks
		{k: str},                                     // ProcessId
		{k: maybe, sub: []field{{k: str}, {k: i16}}}, // UserEndpoint
		{k: list, null: true, sub: keyValue},         // ClientTags
		{k: list, null: true, sub: taskOffset},       // TaskOffsets
		{k: list, null: true, sub: taskOffset},       // TaskEndOffsets
		{k: i8},                                      // ShutdownApplication
	}},
	89: {flexible: 0, fields: []field{ // StreamsGroupDescribe
		{k: list, elem: str}, // GroupIds
		{k: i8},              // IncludeAuthorizedOperations
		{k: i8, from: 1},     // IncludeTopologyDescription
	}},
	93: {flexible: 0, fields: []field{ // StreamsGroupTopologyDescriptionUpdate
		{k: str}, // GroupId
		{k: str}, // MemberId
		{k: i32}, // TopologyEpoch
		{k: part, sub: []field{ // TopologyDescription
			{k: list, sub: []field{ // Subtopologies
				{k: str},                     // SubtopologyId
				{k: list, sub: topologyNode}, // Nodes
			}},
			{k: list, sub: []field{ // GlobalStores
				{k: part, sub: topologyNode}, // Source
				{k: part, sub: topologyNode}, // Processor
			}},
		}},
	}},
}

var (
	subtopology = []field{
		{k: str},                  // SubtopologyId
		{k: list, elem: str},      // SourceTopics
		{k: list, elem: str},      // SourceTopicRegex
		{k: list, sub: topicInfo}, // StateChangelogTopics
		{k: list, elem: str},      // RepartitionSinkTopics
		{k: list, sub: topicInfo}, // RepartitionSourceTopics
		{k: list, sub: []field{ // CopartitionGroups
			{k: list, elem: i16}, // SourceTopics
			{k: list, elem: i16}, // SourceTopicRegex
			{k: list, elem: i16}, // RepartitionSourceTopics
		}},
	}
	topologyNode = []field{
		{k: str},             // Name
		{k: i8},              // NodeType
		{k: list, elem: str}, // SourceTopics
		{k: str},             // SinkTopic
		{k: list, elem: str}, // Stores
		{k: list, elem: str}, // Successors
	}
	topicInfo  = []field{{k: str}, {k: i32}, {k: i16}, {k: list, sub: keyValue}} // Name, Partitions, ReplicationFactor, TopicConfigs
	keyValue   = []field{{k: str}, {k: str}}
	taskIDs    = []field{{k: str}, {k: list, elem: i32}} // SubtopologyId, Partitions
	taskOffset = []field{{k: str}, {k: i32}, {k: i64}}   // SubtopologyId, Partition, Offset
)
