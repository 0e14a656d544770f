// SPDX-License-Identifier: Apache-2.0

package group

import (
	"log/slog"
	"math"
	"time"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/machine"
)

// Config configures a Coordinator. A field with the zero value takes its default, which is the same as Kafka's unless
// the comment gives Kafka's too.
type Config struct {
	Log        machine.Log // Required. The __consumer_offsets topic.
	Partitions int32       // Partitions of __consumer_offsets. Default: 50.

	// InitialRebalanceDelay is how long the first rebalance of an empty group
	// waits for more members (KIP-134). 0 means no wait; Kafka's default for
	// group.initial.rebalance.delay.ms is 3s.
	InitialRebalanceDelay time.Duration
	MinSessionTimeout     time.Duration // group.min.session.timeout.ms. Default: 6s.
	MaxSessionTimeout     time.Duration // group.max.session.timeout.ms. Default: 30min.
	GroupMaxSize          int           // group.max.size. Default: no limit.
	OffsetRetention       time.Duration // offsets.retention.minutes. Default: 7 days.
	MaxMetadataBytes      int           // offset.metadata.max.bytes. Default: 4096.

	// The settings of consumer groups (KIP-848):
	ConsumerSessionTimeout    time.Duration   // group.consumer.session.timeout.ms. Default: 45s.
	ConsumerHeartbeatInterval time.Duration   // group.consumer.heartbeat.interval.ms. Default: 5s.
	ConsumerMaxSize           int             // group.consumer.max.size. Default: no limit.
	Migration                 MigrationPolicy // group.consumer.migration.policy. Default: Bidirectional.

	// ConsumerTimes returns the session timeout and the heartbeat interval of a consumer group. It is called often,
	// from many goroutines, and must not block. Default: all groups use ConsumerSessionTimeout and
	// ConsumerHeartbeatInterval.
	ConsumerTimes func(group string) (session, heartbeat time.Duration)

	// Streams returns the configs of a streams group. It is called concurrently and must not block. Default: Kafka's
	// defaults.
	Streams func(group string) conf.Streams

	// EndOffset returns the high watermark of a partition, if this broker knows it. The assignor of streams groups uses
	// it to measure changelogs, so that a task with little state can move without a warm-up. It is called concurrently
	// and must not block. Default: no offset is known.
	EndOffset func(topic string, partition int32) (offset int64, ok bool)

	// MaxRecordBytes limits both one record and one append, so that they fit into a batch of the log. If a group's
	// record would be larger, the group's assignment is rejected. Default: 1000000, which is within Kafka's default
	// max.message.bytes.
	MaxRecordBytes int

	// TopicName and TopicID resolve the topic ids of OffsetCommit and OffsetFetch v10. They are called from many
	// goroutines and must not block for long. If they are nil, no topic id is known. If TopicID is nil, offsets may
	// also be committed for any topic name.
	TopicName func(id [16]byte) (name string, ok bool)
	TopicID   func(name string) (id [16]byte, ok bool)

	// PartitionExists reports whether offsets may be committed for a partition. It is called concurrently and must not
	// block for long. Default: any partition of an existing topic is accepted.
	PartitionExists func(topic string, partition int32) bool

	// Topics returns a snapshot of all topics. It returns the same pointer until something changes. It is called often,
	// from many goroutines. Default: no topics.
	Topics func() *Topics
	// HidesTopics is set if clients may lack the permission to see some topics. Each heartbeat of a consumer group then
	// comes with a [Sight], which filters the topics.
	HidesTopics bool

	// Share returns the configs of a share group. It is called concurrently and must not block. Default: the defaults
	// of package conf.
	Share func(group string) *conf.Share

	Logger *slog.Logger // Default: slog.Default().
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

// A MigrationPolicy says which groups may change between the classic and the consumer protocol while they have members.
// An empty group may always change.
type MigrationPolicy uint8

// The migration policies.
const (
	Bidirectional MigrationPolicy = iota // both ways
	Upgrade                              // from classic to consumer only
	Downgrade                            // from consumer to classic only
	Disabled                             // no conversion, and no group has members of both protocols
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
