// SPDX-License-Identifier: Apache-2.0

package wire

// shareShapes has the requests of share groups.
var shareShapes = map[int16]shape{
	76: {fields: []field{ // ShareGroupHeartbeat
		{k: str},                         // GroupId
		{k: str},                         // MemberId
		{k: i32},                         // MemberEpoch
		{k: str},                         // RackId
		{k: list, elem: str, null: true}, // SubscribedTopicNames
	}},
	77: {fields: []field{ // ShareGroupDescribe
		{k: list, elem: str}, // GroupIds
		{k: i8},              // IncludeAuthorizedOperations
	}},
	78: {fields: []field{ // ShareFetch
		{k: str},         // GroupId
		{k: str},         // MemberId
		{k: i32},         // ShareSessionEpoch
		{k: i32},         // MaxWaitMs
		{k: i32},         // MinBytes
		{k: i32},         // MaxBytes
		{k: i32},         // MaxRecords
		{k: i32},         // BatchSize
		{k: i8, from: 2}, // ShareAcquireMode
		{k: i8, from: 2}, // IsRenewAck
		acknowledgedTopics,
		{k: list, sub: []field{ // ForgottenTopicsData
			{k: uuid},            // TopicId
			{k: list, elem: i32}, // Partitions
		}},
	}},
	79: {fields: []field{ // ShareAcknowledge
		{k: str},         // GroupId
		{k: str},         // MemberId
		{k: i32},         // ShareSessionEpoch
		{k: i8, from: 2}, // IsRenewAck
		acknowledgedTopics,
	}},
	90: {fields: []field{ // DescribeShareGroupOffsets
		{k: list, sub: []field{ // Groups
			{k: str}, // GroupId
			{k: list, null: true, sub: []field{ // Topics
				{k: str},             // TopicName
				{k: list, elem: i32}, // Partitions
			}},
		}},
	}},
	91: {fields: []field{ // AlterShareGroupOffsets
		{k: str}, // GroupId
		{k: list, sub: []field{ // Topics
			{k: str}, // TopicName
			{k: list, sub: []field{ // Partitions
				{k: i32}, // PartitionIndex
				{k: i64}, // StartOffset
			}},
		}},
	}},
	92: {fields: []field{ // DeleteShareGroupOffsets
		{k: str}, // GroupId
		{k: list, sub: []field{ // Topics
			{k: str}, // TopicName
		}},
	}},
}

var acknowledgedTopics = field{k: list, sub: []field{ // Topics
	{k: uuid}, // TopicId
	{k: list, sub: []field{ // Partitions
		{k: i32}, // PartitionIndex
		{k: list, sub: []field{ // AcknowledgementBatches
			{k: i64},  // FirstOffset
			{k: i64},  // LastOffset
			{k: blob}, // AcknowledgeTypes: a byte per record, which MaxElements must not count
		}},
	}},
}}
