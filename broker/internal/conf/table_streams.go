// SPDX-License-Identifier: Apache-2.0

package conf

// streamsOptions are the configs of streams groups.
var streamsOptions = []Option{
	{
		Broker: "group.streams.acceptable.recovery.lag", Group: "streams.acceptable.recovery.lag", Type: typeLong, Default: "10000", max: noLimit, Fixed: true,
		Doc: "How many records the state of a task may lag for its member to take the task over.",
	},
	{
		Broker: "group.streams.assignment.interval.ms", Group: "streams.assignment.interval.ms", Type: typeInt, Default: "1000", max: maxInt32,
		Doc: "The minimum time between two assignments of a streams group.",
	},
	{
		Broker: "group.streams.heartbeat.interval.ms", Group: "streams.heartbeat.interval.ms", Type: typeInt, Default: "5000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The heartbeat interval of the members of a streams group.",
	},
	{
		Broker: "group.streams.initial.rebalance.delay.ms", Group: "streams.initial.rebalance.delay.ms", Type: typeInt, Default: "3000", max: maxInt32, Fixed: true,
		Doc: "How long the first assignment of an empty streams group waits for more members.",
	},
	{
		Broker: "group.streams.max.assignment.interval.ms", Type: typeInt, Default: "15000", max: maxInt32, Fixed: true,
		Doc: "The highest streams.assignment.interval.ms that a group may set.",
	},
	{
		Broker: "group.streams.max.heartbeat.interval.ms", Type: typeInt, Default: "15000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The highest streams.heartbeat.interval.ms that a group may set.",
	},
	{
		Broker: "group.streams.max.session.timeout.ms", Type: typeInt, Default: "60000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The highest streams.session.timeout.ms that a group may set.",
	},
	{
		Broker: "group.streams.max.size", Type: typeInt, Default: "2147483647", min: 1, max: maxInt32, Fixed: true,
		Doc: "How many members a streams group may have.",
	},
	{
		Broker: "group.streams.max.standby.replicas", Type: typeInt, Default: "2", max: maxInt32, Fixed: true,
		Doc: "The highest streams.num.standby.replicas that a group may set.",
	},
	{
		Broker: "group.streams.max.warmup.replicas", Type: typeInt, Default: "20", max: maxInt32, Fixed: true,
		Doc: "The highest streams.num.warmup.replicas that a group may set.",
	},
	{
		Broker: "group.streams.min.assignment.interval.ms", Type: typeInt, Default: "0", max: maxInt32, Fixed: true,
		Doc: "The lowest streams.assignment.interval.ms that a group may set.",
	},
	{
		Broker: "group.streams.min.heartbeat.interval.ms", Type: typeInt, Default: "5000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The lowest streams.heartbeat.interval.ms that a group may set.",
	},
	{
		Broker: "group.streams.min.session.timeout.ms", Type: typeInt, Default: "45000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The lowest streams.session.timeout.ms that a group may set.",
	},
	{
		Broker: "group.streams.min.task.offset.interval.ms", Type: typeInt, Default: "15000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The lowest streams.task.offset.interval.ms that a group may set.",
	},
	{
		Broker: "group.streams.num.standby.replicas", Group: "streams.num.standby.replicas", Type: typeInt, Default: "0", max: maxInt32, Fixed: true,
		Doc: "How many standby tasks each stateful task gets.",
	},
	{
		Broker: "group.streams.num.warmup.replicas", Group: "streams.num.warmup.replicas", Type: typeInt, Default: "2", max: maxInt32, Fixed: true,
		Doc: "How many warm-up tasks a streams group has at a time. With 0, tasks move before their state is restored.",
	},
	{
		Broker: "group.streams.session.timeout.ms", Group: "streams.session.timeout.ms", Type: typeInt, Default: "45000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The time without a heartbeat after which a member of a streams group is removed.",
	},
	{
		Broker: "group.streams.task.offset.interval.ms", Group: "streams.task.offset.interval.ms", Type: typeInt, Default: "60000", min: 1, max: maxInt32, Fixed: true,
		Doc: "How often the members of a streams group report the offsets of their tasks' state.",
	},
	{
		Broker: "group.streams.rack.aware.assignment.tags", Group: "streams.rack.aware.assignment.tags", Type: typeList, rule: checkClientTags, Fixed: true,
		Doc: "Keys of client tags. The replicas of a task are placed on members whose values for these tags differ.",
	},
	{
		Broker: "group.streams.assignors", Type: typeList, Default: "sticky", allowed: []string{"sticky"}, Fixed: true,
		Doc: "The assignors of streams groups. Only sticky is supported.",
	},
	{
		Group: "streams.assignor.name", Type: typeStr, Default: "sticky", rule: checkTaskAssignor,
		Doc: "The assignor of a streams group. Only sticky is supported.",
	},
}
