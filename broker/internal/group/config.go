// SPDX-License-Identifier: Apache-2.0

package group

import (
	"log/slog"
	"math"
	"time"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/machine"
)

// Config is what a Coordinator needs to know. The zero value of a field means
// the default in its comment, which is Kafka's own, unless it says otherwise.
type Config struct {
	Log        machine.Log // required: __consumer_offsets
	Partitions int32       // 50: partitions of __consumer_offsets

	// InitialRebalanceDelay is how long the first rebalance of an empty group
	// waits for more members (KIP-134). 0 means no wait; Kafka's default for
	// group.initial.rebalance.delay.ms is 3s.
	InitialRebalanceDelay time.Duration
	MinSessionTimeout     time.Duration // 6s: group.min.session.timeout.ms
	MaxSessionTimeout     time.Duration // 30min: group.max.session.timeout.ms
	GroupMaxSize          int           // no limit: group.max.size, members a group
	OffsetRetention       time.Duration // 7 days: offsets.retention.minutes
	MaxMetadataBytes      int           // 4096: offset.metadata.max.bytes

	// Of consumer groups (KIP-848):
	ConsumerSessionTimeout    time.Duration   // 45s: group.consumer.session.timeout.ms
	ConsumerHeartbeatInterval time.Duration   // 5s: group.consumer.heartbeat.interval.ms
	ConsumerMaxSize           int             // no limit: group.consumer.max.size, members a group
	Migration                 MigrationPolicy // Bidirectional: group.consumer.migration.policy

	// ConsumerTimes returns the session timeout and the heartbeat interval of a
	// consumer group. It is called often, from many goroutines, and must not block.
	// Nil: the two above for all groups.
	ConsumerTimes func(group string) (session, heartbeat time.Duration)

	// Streams returns the configs of a streams group. It is called like ConsumerTimes. Nil: Kafka's defaults.
	Streams func(group string) conf.Streams

	// EndOffset returns the high watermark of a partition, if it is known here. By that of changelogs, a task with
	// little state moves without a warm-up. It is called like ConsumerTimes. Nil: none is known.
	EndOffset func(topic string, partition int32) (offset int64, ok bool)

	// MaxRecordBytes bounds one record and one Append, so that they fit into
	// a batch of the log: 1000000, within Kafka's default of
	// max.message.bytes. A group whose record is larger is refused its
	// assignment.
	MaxRecordBytes int

	// TopicName and TopicID resolve the topic ids of OffsetCommit and
	// OffsetFetch v10. They are called from many goroutines and must not
	// block for long. A nil TopicName means that no id is known; a nil
	// TopicID also that offsets are committed for a topic of any name.
	TopicName func(id [16]byte) (name string, ok bool)
	TopicID   func(name string) (id [16]byte, ok bool)

	// PartitionExists tells which partitions offsets may be committed for. It
	// is called like TopicID; nil means any of a topic that exists.
	PartitionExists func(topic string, partition int32) bool

	// Topics returns all topics as they are: the same picture until something
	// changes. It is called often, from many goroutines. Nil: no topics.
	Topics func() *Topics
	// HidesTopics says that each heartbeat of a consumer group comes with a [Sight].
	HidesTopics bool

	// Share returns the configs of a share group. It is called like ConsumerTimes. Nil: the defaults.
	Share func(group string) *conf.Share

	Logger *slog.Logger // slog.Default()
}

// withDefaults returns c with its zero fields filled in.
func (c Config) withDefaults() Config {
	if c.Partitions <= 0 {
		c.Partitions = 50
	}
	if c.MinSessionTimeout == 0 {
		c.MinSessionTimeout = 6 * time.Second
	}
	if c.MaxSessionTimeout == 0 {
		c.MaxSessionTimeout = 30 * time.Minute
	}
	if c.GroupMaxSize == 0 {
		c.GroupMaxSize = math.MaxInt
	}
	if c.OffsetRetention == 0 {
		c.OffsetRetention = 7 * 24 * time.Hour
	}
	if c.MaxMetadataBytes == 0 {
		c.MaxMetadataBytes = 4096
	}
	if c.ConsumerSessionTimeout == 0 {
		c.ConsumerSessionTimeout = 45 * time.Second
	}
	if c.ConsumerHeartbeatInterval == 0 {
		c.ConsumerHeartbeatInterval = 5 * time.Second
	}
	if c.ConsumerMaxSize == 0 {
		c.ConsumerMaxSize = math.MaxInt
	}
	if c.ConsumerTimes == nil {
		session, heartbeat := c.ConsumerSessionTimeout, c.ConsumerHeartbeatInterval
		c.ConsumerTimes = func(string) (time.Duration, time.Duration) { return session, heartbeat }
	}
	if c.Streams == nil {
		c.Streams = func(string) conf.Streams { return new(conf.Defaults).ForStreams(nil) }
	}
	if c.EndOffset == nil {
		c.EndOffset = func(string, int32) (int64, bool) { return 0, false }
	}
	if c.Topics == nil {
		c.Topics = func() *Topics { return noTopics }
	}
	if c.Share == nil {
		c.Share = func(string) *conf.Share { return new(conf.Defaults).ForShare(nil) }
	}
	if c.MaxRecordBytes == 0 {
		c.MaxRecordBytes = 1_000_000
	}
	if c.TopicName == nil {
		c.TopicName = func([16]byte) (string, bool) { return "", false }
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	return c
}

// A MigrationPolicy says which groups may change between the classic and the
// consumer protocol while they have members. Empty ones always may.
type MigrationPolicy uint8

// The migration policies.
const (
	Bidirectional MigrationPolicy = iota // both ways
	Upgrade                              // from classic to consumer only
	Downgrade                            // from consumer to classic only
	Disabled                             // neither; nor do members of both kinds mix
)

func (p MigrationPolicy) upgrades() bool   { return p == Bidirectional || p == Upgrade }
func (p MigrationPolicy) downgrades() bool { return p == Bidirectional || p == Downgrade }

// A Record is one record of __consumer_offsets.
type Record = machine.Record

// A Client is the sender of a request, as DescribeGroups shows it.
type Client struct {
	ID   string // client id of the request header
	Host string // address of the peer; Kafka writes it as "/10.0.0.7"
}
