// SPDX-License-Identifier: Apache-2.0

package conf

import "math"

// tuningOptions are the cleaner, connection and log options that can change while the broker runs.
var tuningOptions = []Option{
	{
		Broker: cordonedDirs, Type: typeList,
		Doc: "Set to the data directory, or to *, to stop clients from creating topics and partitions in it.",
	},
	{
		Broker: "log.cleaner.backoff.ms", Type: typeLong, Default: "15000", max: noLimit,
		Doc: "The time between two searches for a log to compact.",
	},
	{
		Broker: "log.cleaner.dedupe.buffer.size", Type: typeLong, Default: "134217728", min: 1 << 20, max: noLimit,
		Doc: "The memory for the key tables of all compactions, in bytes. A log with more keys is compacted in several rounds.",
	},
	{
		Broker: "log.cleaner.io.buffer.load.factor", Type: typeFloat, Default: "0.9", max: 1,
		Doc: "The maximum load factor of a compaction's key table.",
	},
	{
		Broker: "log.cleaner.io.buffer.size", Type: typeInt, Default: "524288", max: maxInt32,
		Doc: "The size of the write buffers of all compactions together, in bytes.",
	},
	{
		Broker: "log.cleaner.io.max.bytes.per.second", Type: typeFloat, Default: "1.7976931348623157E308", min: 1, max: math.MaxFloat64,
		Doc: "The maximum bytes per second that all compactions together read and write.",
	},
	{
		Broker: "log.cleaner.threads", Type: typeInt, Default: "1", min: 1, max: maxInt32,
		Doc: "How many partitions are compacted at a time.",
	},
	{
		Broker: "max.connections", Type: typeInt, Default: "2147483647", min: 1, max: maxInt32, perListener: true,
		Doc: "How many connections may be open; at least 1. Further connections are closed immediately.",
	},
	{
		Broker: perAddress, Type: typeInt, Default: "2147483647", max: maxInt32,
		Doc: "How many connections may be open from one address.",
	},
	{
		Broker: hostLimits, Type: typeStr, rule: checkHostLimits,
		Doc: "Connection limits for individual hosts, such as localhost:100,10.0.0.7:200. Names are resolved when this is set, and at startup.",
	},
	{
		Broker: "producer.id.expiration.ms", Type: typeInt, Default: "86400000", min: 1, max: maxInt32,
		Doc: "The idle time after which an idempotent producer is forgotten.",
	},
	{
		Broker: "socket.receive.buffer.bytes", Type: typeInt, Default: "102400", min: -1, max: maxInt32,
		Doc: "SO_RCVBUF of new connections. With -1, this broker's default, the operating system adapts it.",
	},
	{
		Broker: "socket.send.buffer.bytes", Type: typeInt, Default: "102400", min: -1, max: maxInt32,
		Doc: "SO_SNDBUF of new connections. With -1, this broker's default, the operating system adapts it.",
	},
}
