// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	typeLong  = kmsg.ConfigTypeLong
	typeInt   = kmsg.ConfigTypeInt
	typeStr   = kmsg.ConfigTypeString
	typeList  = kmsg.ConfigTypeList
	typeBool  = kmsg.ConfigTypeBoolean
	typeFloat = kmsg.ConfigTypeDouble

	noLimit  = math.MaxInt64
	never    = "9223372036854775807"
	maxInt32 = math.MaxInt32
)

// options has all configuration keys that the broker knows. Bounds and defaults are Kafka's unless an option's Doc says
// otherwise.
var options = slices.Concat(
	basicOptions,
	tuningOptions,
	throttleOptions,
	inertOptions,
	subscriptionOptions,
	streamsOptions,
	shareOptions,
	mirrorOptions,
)

// basicOptions lists the topic options by name, followed by the broker-only options.
var basicOptions = []Option{
	{
		Topic: "cleanup.policy", Broker: "log.cleanup.policy", Type: typeList, Default: "delete", allowed: []string{"compact", "delete"},
		Doc: "What happens to old records: delete drops whole segments by retention.ms and retention.bytes, compact keeps the last record of each key. Both may be given.",
	},
	{
		Topic: "compression.gzip.level", Broker: "compression.gzip.level", Type: typeInt, Default: "-1", rule: gzipLevel,
		Doc: "The gzip level from 1 to 9, if compression.type is gzip. -1 is gzip's default.",
	},
	{
		Topic: "compression.lz4.level", Broker: "compression.lz4.level", Type: typeInt, Default: "9", min: 1, max: 17,
		Doc: "The LZ4 level from 1 to 17, if compression.type is lz4.",
	},
	{
		Topic: "compression.type", Broker: "compression.type", Type: typeStr, Default: "producer", allowed: []string{"uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"},
		Doc: "The compression of stored batches: producer keeps the producer's compression, the other values recompress each batch.",
	},
	{
		Topic: "compression.zstd.level", Broker: "compression.zstd.level", Type: typeInt, Default: "3", min: -131072, max: 22,
		Doc: "The zstd level, if compression.type is zstd. It is mapped to one of the four levels of this broker's encoder.",
	},
	{
		Topic: "delete.retention.ms", Broker: "log.cleaner.delete.retention.ms", Type: typeLong, Default: "86400000", max: noLimit,
		Doc: "How long a compacted topic keeps a tombstone.",
	},
	{
		Topic: "file.delete.delay.ms", Broker: "log.segment.delete.delay.ms", Type: typeLong, Default: "60000", max: noLimit,
		Doc: "How long the files of a segment are kept after the segment is removed from the log.",
	},
	{
		Topic: "errors.deadletterqueue.group.enable", Type: typeBool, Default: "false",
		Doc: "Whether share groups may write their dead letters to the topic.",
	},
	{
		Topic: "flush.messages", Broker: "log.flush.interval.messages", Type: typeLong, Default: never, min: 1, max: noLimit,
		Doc: "How many records may be acknowledged without an fsync; 1 means an fsync for each batch. The broker's flush policy applies as well.",
	},
	{
		Topic: "flush.ms", Broker: "log.flush.interval.ms", Type: typeLong, Default: never, max: noLimit, elsewhere: inKafka("log.flush.scheduler.interval.ms", "9223372036854775807"),
		Doc: "How long an acknowledged record may stay without an fsync. The broker's flush policy applies as well.",
	},
	{
		Topic: "index.interval.bytes", Broker: "log.index.interval.bytes", Type: typeInt, Default: "4096", max: maxInt32,
		Doc: "Bytes of a segment between two index entries. A change applies to new segments.",
	},
	{
		Topic: "max.compaction.lag.ms", Broker: "log.cleaner.max.compaction.lag.ms", Type: typeLong, Default: never, min: 1, max: noLimit,
		Doc: "How long a record may stay uncompacted, whatever the dirty ratio is.",
	},
	{
		Topic: "max.decompressed.message.bytes", Broker: "max.decompressed.message.bytes", Type: typeInt, Default: noRecordLimit, min: 1, max: maxInt32,
		Doc: "The maximum size of a decompressed record. If unset, the limit is 64 MiB wherever the broker reads compressed batches.",
	},
	{
		Topic: "max.message.bytes", Broker: "message.max.bytes", Type: typeInt, Default: "1048588", max: maxInt32,
		Doc: "The maximum size of a batch, as stored.",
	},
	{
		Topic: "message.timestamp.after.max.ms", Broker: "log.message.timestamp.after.max.ms", Type: typeLong, Default: "3600000", max: noLimit,
		Doc: "How far a record's timestamp may be ahead of the broker's clock, with CreateTime.",
	},
	{
		Topic: "message.timestamp.before.max.ms", Broker: "log.message.timestamp.before.max.ms", Type: typeLong, Default: never, max: noLimit,
		Doc: "How far a record's timestamp may be behind the broker's clock, with CreateTime.",
	},
	{
		Topic: "message.timestamp.type", Broker: "log.message.timestamp.type", Type: typeStr, Default: "CreateTime", allowed: []string{"CreateTime", "LogAppendTime"},
		Doc: "CreateTime keeps the producer's timestamps, LogAppendTime replaces them by the time of the append.",
	},
	{
		Topic: "min.cleanable.dirty.ratio", Broker: "log.cleaner.min.cleanable.ratio", Type: typeFloat, Default: "0.5", max: 1,
		Doc: "The fraction of a log that must be uncompacted before the log is compacted.",
	},
	{
		Topic: "min.compaction.lag.ms", Broker: "log.cleaner.min.compaction.lag.ms", Type: typeLong, Default: "0", max: noLimit,
		Doc: "The minimum time that a record stays uncompacted.",
	},
	{
		Topic: "min.insync.replicas", Broker: "min.insync.replicas", Type: typeInt, Default: "1", min: 1, max: maxInt32,
		Doc: "How many replicas must be in sync for a produce with acks=all to be accepted; all replicas, if a partition has fewer. In a cluster the default is 2.",
	},
	{
		Topic: "preallocate", Broker: "log.preallocate", Type: typeBool, Default: "false",
		Doc: "Accepted for tools that set it. Segments grow as they are written either way.",
	},
	{
		Topic: "retention.bytes", Broker: "log.retention.bytes", Type: typeLong, Default: "-1", min: -noLimit, max: noLimit,
		Doc: "Bytes a partition may have before its oldest segments are deleted, with policy delete. Below 0: no limit.",
	},
	{
		Topic: "retention.ms", Broker: "log.retention.ms", Type: typeLong, Default: "604800000", min: -1, max: noLimit, elsewhere: inKafka("log.retention.hours", "168"),
		Doc: "Age at which segments are deleted, with policy delete. It counts from the later of a record's timestamp and its arrival. -1: never.",
	},
	{
		Topic: "segment.bytes", Broker: "log.segment.bytes", Type: typeInt, Default: "1073741824", min: 1 << 20, max: maxInt32,
		Doc: "The size at which a new segment is started.",
	},
	{
		Topic: "segment.index.bytes", Broker: "log.index.size.max.bytes", Type: typeInt, Default: "10485760", min: 4, max: maxInt32,
		Doc: "The size of an index at which a new segment is started.",
	},
	{
		Topic: "segment.jitter.ms", Broker: "log.roll.jitter.ms", Type: typeLong, Default: "0", max: noLimit, elsewhere: inKafka("log.roll.jitter.hours", "0"),
		Doc: "The maximum random time that is subtracted from segment.ms for each partition, so that they do not all roll at once.",
	},
	{
		Topic: "segment.ms", Broker: "log.roll.ms", Type: typeLong, Default: "604800000", min: 1, max: noLimit, elsewhere: inKafka("log.roll.hours", "168"),
		Doc: "The age at which a new segment is started.",
	},
	{
		Topic: "unclean.leader.election.enable", Broker: "unclean.leader.election.enable", Type: typeBool, Default: "false",
		Doc: "Whether an out-of-sync replica may become leader when no other replica can. This may lose records.",
	},

	{
		Broker: "advertised.listeners", Type: typeList, none: true, Fixed: true,
		Doc: "The addresses that clients are told to connect to, by listener.",
	},
	{
		Broker: "listeners", Type: typeList, Default: "PLAINTEXT://:9092", Fixed: true,
		Doc: "The addresses that the broker listens on, by listener.",
	},
	{
		Broker: "listener.security.protocol.map", Type: typeStr, Fixed: true,
		Default: "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
		Doc:     "The protocol of each listener.",
	},
	{
		Broker: "allow.everyone.if.no.acl.found", Type: typeBool, none: true, Fixed: true, Unlisted: true,
		Doc: "Whether all operations are allowed on a resource to which no ACL applies.",
	},
	{
		Broker: "authorizer.class.name", Type: typeStr, Fixed: true,
		Doc: "The authorizer. Empty if all operations are allowed.",
	},
	{
		Broker: "super.users", Type: typeStr, none: true, Fixed: true, Unlisted: true,
		Doc: "The principals that may perform all operations, separated by semicolons.",
	},
	{
		Broker: "auto.create.topics.enable", Type: typeBool, Default: "true", Fixed: true,
		Doc: "Whether a topic is created when a client asks for its metadata.",
	},
	{
		Broker: "broker.id", Type: typeInt, Default: "-1", Fixed: true,
		Doc: "The id of this node.",
	},
	{
		Broker: "connections.max.idle.ms", Type: typeLong, Default: "600000", Fixed: true,
		Doc: "How long a connection may be idle before it is closed.",
	},
	{
		Broker: "default.replication.factor", Type: typeInt, Default: "1", Fixed: true,
		Doc: "The replication factor of a topic that is created without one.",
	},
	{
		Broker: "fetch.max.bytes", Type: typeInt, Default: "57671680", Fixed: true,
		Doc: "The maximum size of a fetch response. The first batch is returned even if it is larger.",
	},
	{
		Broker: "group.consumer.heartbeat.interval.ms", Group: "consumer.heartbeat.interval.ms", Type: typeInt, Default: "5000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The heartbeat interval of the members of consumer groups.",
	},
	{
		Broker: "group.consumer.max.heartbeat.interval.ms", Type: typeInt, Default: "15000", Fixed: true,
		Doc: "The highest consumer.heartbeat.interval.ms that a group may set.",
	},
	{
		Broker: "group.consumer.max.session.timeout.ms", Type: typeInt, Default: "60000", Fixed: true,
		Doc: "The highest consumer.session.timeout.ms that a group may set.",
	},
	{
		Broker: "group.consumer.max.size", Type: typeInt, Default: "2147483647", Fixed: true,
		Doc: "How many members a consumer group may have.",
	},
	{
		Broker: "group.consumer.migration.policy", Type: typeStr, Default: "bidirectional", Fixed: true,
		Doc: "Which groups may change between the classic and the consumer protocol while they have members: bidirectional, upgrade, downgrade or disabled.",
	},
	{
		Broker: "group.consumer.min.heartbeat.interval.ms", Type: typeInt, Default: "5000", Fixed: true,
		Doc: "The lowest consumer.heartbeat.interval.ms that a group may set.",
	},
	{
		Broker: "group.consumer.min.session.timeout.ms", Type: typeInt, Default: "45000", Fixed: true,
		Doc: "The lowest consumer.session.timeout.ms that a group may set.",
	},
	{
		Broker: "group.consumer.session.timeout.ms", Group: "consumer.session.timeout.ms", Type: typeInt, Default: "45000", min: 1, max: maxInt32, Fixed: true,
		Doc: "The time without a heartbeat after which a member of a consumer group is removed.",
	},
	{
		Broker: "group.initial.rebalance.delay.ms", Type: typeInt, Default: "3000", Fixed: true,
		Doc: "How long the first rebalance of an empty group waits for more members.",
	},
	{
		Broker: "group.max.session.timeout.ms", Type: typeInt, Default: "1800000", Fixed: true,
		Doc: "The longest session timeout that a member may ask for.",
	},
	{
		Broker: "group.max.size", Type: typeInt, Default: "2147483647", Fixed: true,
		Doc: "How many members a classic group may have.",
	},
	{
		Broker: "group.min.session.timeout.ms", Type: typeInt, Default: "6000", Fixed: true,
		Doc: "The shortest session timeout that a member may ask for.",
	},
	{
		Broker: "log.cleaner.enable", Type: typeBool, Default: "true", Fixed: true,
		Doc: "Whether topics are compacted.",
	},
	{
		Broker: "log.dir", Type: typeList, Default: "/tmp/kafka-logs", Fixed: true,
		Doc: "The data directory if log.dirs is not set. This broker always sets log.dirs.",
	},
	{
		Broker: "log.dirs", Type: typeList, none: true, Fixed: true,
		Doc: "The data directory. Only one is supported.",
	},
	{
		Broker: "log.retention.check.interval.ms", Type: typeLong, Default: "300000", Fixed: true,
		Doc: "How often the broker checks for segments that retention deletes.",
	},
	{
		Broker: "max.incremental.fetch.session.cache.slots", Type: typeInt, Default: "1000", Fixed: true,
		Doc: "How many incremental fetch sessions are kept.",
	},
	{
		Broker: "node.id", Type: typeInt, none: true, Fixed: true,
		Doc: "The id of this node.",
	},
	{
		Broker: "num.partitions", Type: typeInt, Default: "1", Fixed: true,
		Doc: "The partition count of a topic that is created without one.",
	},
	{
		Broker: "quota.window.num", Type: typeInt, Default: "2", min: 1, max: maxInt32,
		Doc: "A client may accumulate unused quota for this number of windows minus one, and for at least one window.",
	},
	{
		Broker: "quota.window.size.seconds", Type: typeInt, Default: "1", min: 1, max: maxInt32,
		Doc: "The length of a quota window. It is also the longest delay for request time and for a new connection.",
	},
	{
		Broker: "controller.quota.window.num", Type: typeInt, Default: "11", min: 1, max: maxInt32,
		Doc: "A client may accumulate unused controller_mutation_rate for this number of windows.",
	},
	{
		Broker: "controller.quota.window.size.seconds", Type: typeInt, Default: "1", min: 1, max: maxInt32,
		Doc: "The length of a window of controller_mutation_rate.",
	},
	{
		Broker: "max.connection.creation.rate", Type: typeInt, Default: "2147483647", max: maxInt32,
		Doc: "How many connections the broker accepts per second. Further clients wait.",
	},
	{
		Broker: "offset.metadata.max.bytes", Type: typeInt, Default: "4096", Fixed: true,
		Doc: "The maximum size of the metadata of a committed offset.",
	},
	{
		Broker: "offsets.retention.minutes", Type: typeInt, Default: "10080", Fixed: true,
		Doc: "How long committed offsets are kept once their group is empty.",
	},
	{
		Broker: "offsets.topic.num.partitions", Type: typeInt, Default: "50", Fixed: true,
		Doc: "The partition count of __consumer_offsets.",
	},
	{
		Broker: "offsets.topic.replication.factor", Type: kmsg.ConfigTypeShort, Default: "3", Fixed: true,
		Doc: "The replication factor of __consumer_offsets.",
	},
	{
		Broker: "queued.max.request.bytes", Type: typeLong, Default: "-1", Fixed: true,
		Doc: "The maximum bytes of all requests that are being read or handled.",
	},
	{
		Broker: "socket.request.max.bytes", Type: typeInt, Default: "104857600", Fixed: true,
		Doc: "The maximum size of a request.",
	},
	{
		Broker: "transaction.max.timeout.ms", Type: typeInt, Default: "900000", Fixed: true,
		Doc: "The longest transaction timeout that a producer may ask for.",
	},
	{
		Broker: "transaction.state.log.num.partitions", Type: typeInt, Default: "50", Fixed: true,
		Doc: "The partition count of __transaction_state.",
	},
	{
		Broker: "transactional.id.expiration.ms", Type: typeInt, Default: "604800000", Fixed: true,
		Doc: "How long an unused transactional id is remembered.",
	},
}

func inKafka(name, value string) Setting {
	return Setting{name, value, kmsg.ConfigSourceDefaultConfig}
}
