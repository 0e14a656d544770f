// SPDX-License-Identifier: Apache-2.0

package wire

// operatorShapes has the requests for reassignments, the quorum, features and the metrics of clients.
var operatorShapes = map[int16]shape{
	34: {flexible: 2, fields: []field{ // AlterReplicaLogDirs
		{k: list, sub: []field{ // Dirs
			{k: str}, // Path
			{k: list, sub: []field{ // Topics
				{k: str},             // Name
				{k: list, elem: i32}, // Partitions
			}},
		}},
	}},
	45: {fields: []field{ // AlterPartitionReassignments
		{k: i32},         // TimeoutMs
		{k: i8, from: 1}, // AllowReplicationFactorChange
		{k: list, sub: []field{ // Topics
			{k: str}, // Name
			{k: list, sub: []field{ // Partitions
				{k: i32},                         // PartitionIndex
				{k: list, null: true, elem: i32}, // Replicas
			}},
		}},
	}},
	46: {fields: []field{ // ListPartitionReassignments
		{k: i32}, // TimeoutMs
		{k: list, null: true, sub: []field{ // Topics
			{k: str},             // Name
			{k: list, elem: i32}, // PartitionIndexes
		}},
	}},
	55: {fields: []field{ // DescribeQuorum
		{k: list, sub: []field{ // Topics
			{k: str}, // TopicName
			{k: list, sub: []field{ // Partitions
				{k: i32}, // PartitionIndex
			}},
		}},
	}},
	57: {fields: []field{ // UpdateFeatures
		{k: i32}, // TimeoutMs
		{k: list, sub: []field{ // FeatureUpdates
			{k: str}, // Feature
			{k: i16}, // MaxVersionLevel
			{k: i8},  // AllowDowngrade in version 0, then UpgradeType
		}},
		{k: i8, from: 1}, // ValidateOnly
	}},
	64: {fields: []field{ // UnregisterBroker
		{k: i32}, // BrokerId
	}},
	71: {fields: []field{ // GetTelemetrySubscriptions
		{k: uuid}, // ClientInstanceId
	}},
	72: {fields: []field{ // PushTelemetry
		{k: uuid}, // ClientInstanceId
		{k: i32},  // SubscriptionId
		{k: i8},   // Terminating
		{k: i8},   // CompressionType
		{k: blob}, // Metrics
	}},
}
