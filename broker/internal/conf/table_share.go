// SPDX-License-Identifier: Apache-2.0

package conf

// shareOptions are the options of share groups.
var shareOptions = []Option{
	{
		Broker: "errors.deadletterqueue.auto.create.topics.enable", Type: typeBool, Default: "false", Fixed: true,
		Doc: "Whether the dead-letter topic of a share group is created when it is needed.",
	},
	{
		Broker: "errors.deadletterqueue.topic.name.prefix", Type: typeStr, Default: "dlq.", Fixed: true,
		Doc: "The required prefix of the names of dead-letter topics.",
	},
	{
		Group: "errors.deadletterqueue.copy.record.enable", Type: typeBool, Default: "false",
		Doc: "Whether a dead letter has the key and the value of its record.",
	},
	{
		Group: "errors.deadletterqueue.topic.name", Type: typeStr,
		Doc: "The dead-letter topic for records that a share group rejects or gives up on. Empty: none.",
	},
	{
		Broker: "group.share.assignment.interval.ms", Group: "share.assignment.interval.ms", Type: typeInt, Default: "1000", max: maxInt32, Fixed: true,
		Doc: "Has no effect: assignments are computed immediately.",
	},
	{
		Broker: "group.share.delivery.count.limit", Group: "share.delivery.count.limit", Type: typeInt, Default: "5", min: 2, max: 25, Fixed: true,
		Doc: "How often a record is delivered to a share group at most.",
	},
	{
		Broker: "group.share.min.delivery.count.limit", Type: typeInt, Default: "2", min: 2, max: 5, Fixed: true,
		Doc: "The lowest share.delivery.count.limit that a group may set.",
	},
	{
		Broker: "group.share.max.delivery.count.limit", Type: typeInt, Default: "10", min: 5, max: 25, Fixed: true,
		Doc: "The highest share.delivery.count.limit that a group may set.",
	},
	{
		Broker: "group.share.heartbeat.interval.ms", Group: "share.heartbeat.interval.ms", Type: typeInt, Default: "5000", min: 1, max: maxInt32, Fixed: true,
		Doc: "Time between two heartbeats of a member of a share group.",
	},
	{
		Broker: "group.share.min.heartbeat.interval.ms", Type: typeInt, Default: "5000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The lowest share.heartbeat.interval.ms that a group may set.",
	},
	{
		Broker: "group.share.max.heartbeat.interval.ms", Type: typeInt, Default: "15000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The highest share.heartbeat.interval.ms that a group may set.",
	},
	{
		Broker: "group.share.partition.max.record.locks", Group: "share.partition.max.record.locks", Type: typeInt, Default: "2000", min: 100, max: 10000, Fixed: true,
		Doc: "How many records of a partition a share group may have in flight.",
	},
	{
		Broker: "group.share.min.partition.max.record.locks", Type: typeInt, Default: "100", min: 100, max: 2000, Fixed: true,
		Doc: "The lowest share.partition.max.record.locks that a group may set.",
	},
	{
		Broker: "group.share.max.partition.max.record.locks", Type: typeInt, Default: "4000", min: 2000, max: 10000, Fixed: true,
		Doc: "The highest share.partition.max.record.locks that a group may set.",
	},
	{
		Broker: "group.share.record.lock.duration.ms", Group: "share.record.lock.duration.ms", Type: typeInt, Default: "30000", min: 1000, max: 3600000, Fixed: true,
		Doc: "How long a member of a share group may take to acknowledge a record.",
	},
	{
		Broker: "group.share.min.record.lock.duration.ms", Type: typeInt, Default: "15000", min: 1000, max: 30000, Fixed: true,
		Doc: "The lowest share.record.lock.duration.ms that a group may set.",
	},
	{
		Broker: "group.share.max.record.lock.duration.ms", Type: typeInt, Default: "60000", min: 30000, max: 3600000, Fixed: true,
		Doc: "The highest share.record.lock.duration.ms that a group may set.",
	},
	{
		Broker: "group.share.session.timeout.ms", Group: "share.session.timeout.ms", Type: typeInt, Default: "45000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The time without a heartbeat after which a member of a share group is removed.",
	},
	{
		Broker: "group.share.min.session.timeout.ms", Type: typeInt, Default: "45000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The lowest share.session.timeout.ms that a group may set.",
	},
	{
		Broker: "group.share.max.session.timeout.ms", Type: typeInt, Default: "60000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The highest share.session.timeout.ms that a group may set.",
	},
	{
		Broker: "group.share.max.share.sessions", Type: typeInt, Default: "2000", min: 1, max: maxInt32, Fixed: true,
		Doc: "How many members of share groups may fetch from this broker at a time.",
	},
	{
		Broker: "group.share.max.size", Type: typeInt, Default: "200", min: 1, max: 1000, Fixed: true,
		Doc: "How many members a share group may have.",
	},
	{
		Group: "share.auto.offset.reset", Type: typeStr, Default: "latest",
		Doc: "Where a share group begins in a topic: latest, earliest, or by_duration:PnDTnHnMn.nS before now.",
	},
	{
		Broker: "share.coordinator.state.topic.num.partitions", Type: typeInt, Default: "50", min: 1, max: maxInt32, Fixed: true,
		Doc: "The partition count of __share_group_state. It applies when the topic is created.",
	},
	{
		Group: "share.isolation.level", Type: typeStr, Default: "read_uncommitted", allowed: []string{"read_committed", "read_uncommitted"},
		Doc: "Whether a share group gets the records of open and aborted transactions.",
	},
	{
		Group: "share.renew.acknowledge.enable", Type: typeBool, Default: "true",
		Doc: "Whether members of a share group may renew their locks.",
	},
}
