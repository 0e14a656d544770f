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

// options has all configuration keys that the broker knows. Bounds and defaults are Kafka's unless the text
// says otherwise.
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

// basicOptions are those of topics by name, then those that only the broker has.
var basicOptions = []Option{
	{
		Topic: "cleanup.policy", Broker: "log.cleanup.policy", Type: typeList, Default: "delete", allowed: []string{"compact", "delete"},
		Doc: "What is done with old records: delete drops whole segments by retention.ms and retention.bytes, compact keeps the last record of each key. Both may be given.",
	},
	{
		Topic: "compression.gzip.level", Broker: "compression.gzip.level", Type: typeInt, Default: "-1", rule: gzipLevel,
		Doc: "Level of gzip from 1 to 9, where compression.type is gzip. -1 is gzip's default.",
	},
	{
		Topic: "compression.lz4.level", Broker: "compression.lz4.level", Type: typeInt, Default: "9", min: 1, max: 17,
		Doc: "Level of LZ4 from 1 to 17, where compression.type is lz4.",
	},
	{
		Topic: "compression.type", Broker: "compression.type", Type: typeStr, Default: "producer", allowed: []string{"uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"},
		Doc: "How batches are stored: producer keeps what the producer has sent, the others pack each batch anew.",
	},
	{
		Topic: "compression.zstd.level", Broker: "compression.zstd.level", Type: typeInt, Default: "3", min: -131072, max: 22,
		Doc: "Level of zstd, where compression.type is zstd. Levels are mapped to the four that this broker's encoder has.",
	},
	{
		Topic: "delete.retention.ms", Broker: "log.cleaner.delete.retention.ms", Type: typeLong, Default: "86400000", max: noLimit,
		Doc: "How long a compacted topic keeps the record that says that a key was deleted.",
	},
	{
		Topic: "file.delete.delay.ms", Broker: "log.segment.delete.delay.ms", Type: typeLong, Default: "60000", max: noLimit,
		Doc: "How long the files of a segment stay once no new read can find it.",
	},
	{
		Topic: "errors.deadletterqueue.group.enable", Type: typeBool, Default: "false",
		Doc: "Whether share groups may write their dead letters to the topic.",
	},
	{
		Topic: "flush.messages", Broker: "log.flush.interval.messages", Type: typeLong, Default: never, min: 1, max: noLimit,
		Doc: "How many records may be acknowledged without an fsync; 1 is an fsync for each batch. The broker's own flush policy holds besides.",
	},
	{
		Topic: "flush.ms", Broker: "log.flush.interval.ms", Type: typeLong, Default: never, max: noLimit, elsewhere: inKafka("log.flush.scheduler.interval.ms", "9223372036854775807"),
		Doc: "How long a record may be acknowledged without an fsync. The broker's own flush policy holds besides.",
	},
	{
		Topic: "index.interval.bytes", Broker: "log.index.interval.bytes", Type: typeInt, Default: "4096", max: maxInt32,
		Doc: "Bytes of a segment between two entries of its indexes, of segments to come.",
	},
	{
		Topic: "max.compaction.lag.ms", Broker: "log.cleaner.max.compaction.lag.ms", Type: typeLong, Default: never, min: 1, max: noLimit,
		Doc: "How long a record may stay uncompacted, whatever the dirty ratio is.",
	},
	{
		Topic: "max.decompressed.message.bytes", Broker: "max.decompressed.message.bytes", Type: typeInt, Default: noRecordLimit, min: 1, max: maxInt32,
		Doc: "The longest record, unpacked, that the topic takes. Without a limit here it is 64 MiB where the broker looks into packed batches.",
	},
	{
		Topic: "max.message.bytes", Broker: "message.max.bytes", Type: typeInt, Default: "1048588", max: maxInt32,
		Doc: "The longest batch, as stored, that the topic takes.",
	},
	{
		Topic: "message.timestamp.after.max.ms", Broker: "log.message.timestamp.after.max.ms", Type: typeLong, Default: "3600000", max: noLimit,
		Doc: "How far the timestamp of a record may lie after the broker's clock, with create time.",
	},
	{
		Topic: "message.timestamp.before.max.ms", Broker: "log.message.timestamp.before.max.ms", Type: typeLong, Default: never, max: noLimit,
		Doc: "How far the timestamp of a record may lie before the broker's clock, with create time.",
	},
	{
		Topic: "message.timestamp.type", Broker: "log.message.timestamp.type", Type: typeStr, Default: "CreateTime", allowed: []string{"CreateTime", "LogAppendTime"},
		Doc: "CreateTime keeps the producer's timestamps, LogAppendTime replaces them by the time of the append.",
	},
	{
		Topic: "min.cleanable.dirty.ratio", Broker: "log.cleaner.min.cleanable.ratio", Type: typeFloat, Default: "0.5", max: 1,
		Doc: "Share of a log that must be uncompacted before it is compacted.",
	},
	{
		Topic: "min.compaction.lag.ms", Broker: "log.cleaner.min.compaction.lag.ms", Type: typeLong, Default: "0", max: noLimit,
		Doc: "How long a record stays uncompacted at least.",
	},
	{
		Topic: "min.insync.replicas", Broker: "min.insync.replicas", Type: typeInt, Default: "1", min: 1, max: maxInt32,
		Doc: "How many replicas must be in sync for a produce with acks=all to be taken; all, if a partition has fewer. In a cluster the default is 2.",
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
		Doc: "Length at which a segment is closed and the next begun.",
	},
	{
		Topic: "segment.index.bytes", Broker: "log.index.size.max.bytes", Type: typeInt, Default: "10485760", min: 4, max: maxInt32,
		Doc: "Length of an index at which its segment is closed and the next begun.",
	},
	{
		Topic: "segment.jitter.ms", Broker: "log.roll.jitter.ms", Type: typeLong, Default: "0", max: noLimit, elsewhere: inKafka("log.roll.jitter.hours", "0"),
		Doc: "Up to how much segment.ms is shortened, by a random part of it for each partition, lest all roll at once.",
	},
	{
		Topic: "segment.ms", Broker: "log.roll.ms", Type: typeLong, Default: "604800000", min: 1, max: noLimit, elsewhere: inKafka("log.roll.hours", "168"),
		Doc: "Age at which a segment is closed and the next begun.",
	},
	{
		Topic: "unclean.leader.election.enable", Broker: "unclean.leader.election.enable", Type: typeBool, Default: "false",
		Doc: "Whether a replica that is not in sync may lead when no other can, at the loss of records.",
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
		Doc: "Whether everybody may do everything with a resource to which no ACL applies.",
	},
	{
		Broker: "authorizer.class.name", Type: typeStr, Fixed: true,
		Doc: "Empty if everybody may do everything.",
	},
	{
		Broker: "super.users", Type: typeStr, none: true, Fixed: true, Unlisted: true,
		Doc: "The principals that may do everything, separated by semicolons.",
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
		Doc: "How long a connection may be silent before it is closed.",
	},
	{
		Broker: "default.replication.factor", Type: typeInt, Default: "1", Fixed: true,
		Doc: "Replicas of a topic that is created without a number.",
	},
	{
		Broker: "fetch.max.bytes", Type: typeInt, Default: "57671680", Fixed: true,
		Doc: "The longest answer to a fetch, but for a first batch that is longer.",
	},
	{
		Broker: "group.consumer.heartbeat.interval.ms", Group: "consumer.heartbeat.interval.ms", Type: typeInt, Default: "5000", min: 1, max: maxInt32, Fixed: true,
		Doc: "How often the members of consumer groups are told to send a heartbeat.",
	},
	{
		Broker: "group.consumer.max.heartbeat.interval.ms", Type: typeInt, Default: "15000", Fixed: true,
		Doc: "The most that a group's own heartbeat interval may be.",
	},
	{
		Broker: "group.consumer.max.session.timeout.ms", Type: typeInt, Default: "60000", Fixed: true,
		Doc: "The most that a group's own session timeout may be.",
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
		Doc: "The least that a group's own heartbeat interval may be.",
	},
	{
		Broker: "group.consumer.min.session.timeout.ms", Type: typeInt, Default: "45000", Fixed: true,
		Doc: "The least that a group's own session timeout may be.",
	},
	{
		Broker: "group.consumer.session.timeout.ms", Group: "consumer.session.timeout.ms", Type: typeInt, Default: "45000", min: 1, max: maxInt32, Fixed: true,
		Doc: "Silence after which a member of a consumer group is removed.",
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
		Doc: "The data directory where log.dirs is not set, which it always is.",
	},
	{
		Broker: "log.dirs", Type: typeList, none: true, Fixed: true,
		Doc: "The data directory. There is one.",
	},
	{
		Broker: "log.retention.check.interval.ms", Type: typeLong, Default: "300000", Fixed: true,
		Doc: "How often segments that are too old or too many are looked for.",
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
		Doc: "Partitions of a topic that is created without a number.",
	},
	{
		Broker: "quota.window.num", Type: typeInt, Default: "2", min: 1, max: maxInt32,
		Doc: "A client may save the unused quota of this many windows less one, and at least of one.",
	},
	{
		Broker: "quota.window.size.seconds", Type: typeInt, Default: "1", min: 1, max: maxInt32,
		Doc: "The length of a window of quotas, and the longest delay for request time and for a new connection.",
	},
	{
		Broker: "controller.quota.window.num", Type: typeInt, Default: "11", min: 1, max: maxInt32,
		Doc: "A client may save the unused controller_mutation_rate of this many windows.",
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
		Doc: "The longest text that may come with a committed offset.",
	},
	{
		Broker: "offsets.retention.minutes", Type: typeInt, Default: "10080", Fixed: true,
		Doc: "How long committed offsets are kept once their group is empty.",
	},
	{
		Broker: "offsets.topic.num.partitions", Type: typeInt, Default: "50", Fixed: true,
		Doc: "Partitions of the topic of committed offsets.",
	},
	{
		Broker: "offsets.topic.replication.factor", Type: kmsg.ConfigTypeShort, Default: "3", Fixed: true,
		Doc: "Replicas of the topic of committed offsets.",
	},
	{
		Broker: "queued.max.request.bytes", Type: typeLong, Default: "-1", Fixed: true,
		Doc: "Bytes of all requests that are being read or handled.",
	},
	{
		Broker: "socket.request.max.bytes", Type: typeInt, Default: "104857600", Fixed: true,
		Doc: "The longest request.",
	},
	{
		Broker: "transaction.max.timeout.ms", Type: typeInt, Default: "900000", Fixed: true,
		Doc: "The longest time-out that a transactional producer may have.",
	},
	{
		Broker: "transaction.state.log.num.partitions", Type: typeInt, Default: "50", Fixed: true,
		Doc: "Partitions of the topic of transactional ids.",
	},
	{
		Broker: "transactional.id.expiration.ms", Type: typeInt, Default: "604800000", Fixed: true,
		Doc: "How long a transactional id is remembered that nobody uses.",
	},
}

func inKafka(name, value string) Setting {
	return Setting{name, value, kmsg.ConfigSourceDefaultConfig}
}
