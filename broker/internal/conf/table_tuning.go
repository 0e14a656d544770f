// SPDX-License-Identifier: Apache-2.0

package conf

import "math"

// tuningOptions are those of the cleaner, of connections and of logs that change while the broker runs.
var tuningOptions = []Option{
	{
		Broker: cordonedDirs, Type: typeList,
		Doc: "The data directory, or *, if clients may create no more topics and partitions in it.",
	},
	{
		Broker: "log.cleaner.backoff.ms", Type: typeLong, Default: "15000", max: noLimit,
		Doc: "Pause between two searches for something to compact.",
	},
	{
		Broker: "log.cleaner.dedupe.buffer.size", Type: typeLong, Default: "134217728", min: 1 << 20, max: noLimit,
		Doc: "Bytes of the tables of keys of all compactions. A log with more keys is compacted in several rounds.",
	},
	{
		Broker: "log.cleaner.io.buffer.load.factor", Type: typeFloat, Default: "0.9", max: 1,
		Doc: "How full a table of keys may get.",
	},
	{
		Broker: "log.cleaner.io.buffer.size", Type: typeInt, Default: "524288", max: maxInt32,
		Doc: "Bytes that all compactions together gather before they write.",
	},
	{
		Broker: "log.cleaner.io.max.bytes.per.second", Type: typeFloat, Default: "1.7976931348623157E308", min: 1, max: math.MaxFloat64,
		Doc: "Bytes per second that all compactions together read and write at most.",
	},
	{
		Broker: "log.cleaner.threads", Type: typeInt, Default: "1", min: 1, max: maxInt32,
		Doc: "How many partitions are compacted at a time.",
	},
	{
		Broker: "max.connections", Type: typeInt, Default: "2147483647", min: 1, max: maxInt32, perListener: true,
		Doc: "How many connections may be open, from 1 on. Further ones are closed at once.",
	},
	{
		Broker: perAddress, Type: typeInt, Default: "2147483647", max: maxInt32,
		Doc: "How many connections may be open from one address.",
	},
	{
		Broker: hostLimits, Type: typeStr, rule: checkHostLimits,
		Doc: "Hosts with a number of connections of their own, such as localhost:100,10.0.0.7:200. Names are resolved when this is set, and at a start.",
	},
	{
		Broker: "producer.id.expiration.ms", Type: typeInt, Default: "86400000", min: 1, max: maxInt32,
		Doc: "Silence after which an idempotent producer is forgotten.",
	},
	{
		Broker: "socket.receive.buffer.bytes", Type: typeInt, Default: "102400", min: -1, max: maxInt32,
		Doc: "SO_RCVBUF of new connections. With -1, which this broker starts with, the operating system adapts it.",
	},
	{
		Broker: "socket.send.buffer.bytes", Type: typeInt, Default: "102400", min: -1, max: maxInt32,
		Doc: "SO_SNDBUF of new connections. With -1, which this broker starts with, the operating system adapts it.",
	},
}
