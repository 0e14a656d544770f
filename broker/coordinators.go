// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/broker/internal/handler"
	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/share"
	"github.com/millrace/millrace/broker/internal/statelog"
	"github.com/millrace/millrace/broker/internal/topics"
)

// startGroups creates the offsets topic if it is missing, and starts loading the groups.
func (b *Broker) startGroups(ctx, serving context.Context) error {
	t, err := b.stateLogs.Topic(ctx, statelog.OffsetsTopic, b.cfg.OffsetsPartitions)
	if err != nil {
		return err
	}
	known := &groupTopics{topics: b.topics, auth: b.auth}
	b.groups = group.New(group.Config{
		Log:                   b.stateLogs.Log(t),
		Partitions:            int32(len(t.Partitions())),
		InitialRebalanceDelay: b.cfg.GroupInitialRebalanceDelay,
		MinSessionTimeout:     b.cfg.GroupMinSessionTimeout,
		MaxSessionTimeout:     b.cfg.GroupMaxSessionTimeout,
		GroupMaxSize:          b.cfg.GroupMaxSize,
		OffsetRetention:       b.cfg.OffsetsRetention,
		MaxMetadataBytes:      b.cfg.OffsetMetadataMaxBytes,
		MaxRecordBytes:        min(statelog.MaxAppendBytes, t.Config().MaxMessageBytes),

		ConsumerSessionTimeout:    b.cfg.ConsumerSessionTimeout,
		ConsumerHeartbeatInterval: b.cfg.ConsumerHeartbeatInterval,
		ConsumerMaxSize:           b.cfg.ConsumerGroupMaxSize,
		Migration:                 group.MigrationPolicy(b.cfg.ConsumerMigration),
		ConsumerTimes:             b.topics.Configs.GroupTimes,

		Streams:   b.streamsConfig,
		EndOffset: known.endOffset,

		TopicName:       known.topicName,
		TopicID:         known.topicID,
		PartitionExists: known.partitionExists,
		Topics:          known.view,
		HidesTopics:     b.cfg.ACLs,
		Share:           b.topics.Configs.ShareConfig,
		Logger:          b.log,
	})
	b.groups.Start(serving)
	return nil
}

func (b *Broker) streamsConfig(group string) conf.Streams {
	return b.topics.Configs.Defaults().ForStreams(b.topics.Configs.Group(group))
}

// startShares creates the share coordinator, and starts loading its state if there is any.
func (b *Broker) startShares(ctx, serving context.Context) error {
	if err := b.topics.Configs.Defaults().CheckShare(nil); err != nil {
		return err
	}
	b.shares = share.New(share.Config{
		Topics: b.topics, Groups: b.groups, OpenLog: b.shareLog, MaxAppendBytes: statelog.MaxAppendBytes, Closing: serving.Done(), Logger: b.log,
		DeadLetters: func() bool { return b.cluster == nil && handler.HasDeadLetters(b.meta.Image()) },
	})
	b.metrics.collectors = append(b.metrics.collectors, b.shares.Collector())
	if t := b.topics.Named(statelog.ShareTopic); t == nil || !t.Internal || b.cluster != nil {
		return nil
	}
	return b.shares.Open(ctx)
}

func (b *Broker) shareLog(ctx context.Context) (machine.Log, int32, error) {
	t, err := b.stateLogs.Topic(ctx, statelog.ShareTopic, int32(b.topics.Configs.Defaults().Int("share.coordinator.state.topic.num.partitions")))
	if err != nil {
		return nil, 0, err
	}
	if !t.Internal {
		return nil, 0, fmt.Errorf("a client has created the topic %s: delete it", statelog.ShareTopic)
	}
	return b.stateLogs.Log(t), int32(len(t.Partitions())), nil
}

// startTransactions prepares the transaction coordinator, which runs until the context named serving is canceled.
func (b *Broker) startTransactions(ctx, serving context.Context) (err error) {
	b.txns, err = statelog.OpenTransactions(ctx, serving, statelog.TransactionsConfig{
		Store: b.stateLogs, Groups: b.groups, NewProducerID: b.ids.Next, Partitions: b.cfg.TransactionPartitions,
		MaxTimeout: b.cfg.TransactionMaxTimeout, IDExpiration: b.cfg.TransactionalIDExpiration,
	})
	return err
}

// groupTopics gives the group coordinator its view of all topics. The view is built on demand and cached until a topic
// or a permission changes, because each new view makes groups resolve their regular expressions again.
type groupTopics struct {
	topics *topics.Registry
	auth   *handler.Authorizer
	last   atomic.Pointer[topicsView]
}

type topicsView struct {
	// version is the version of the topic registry. It is read before the topics, so that a stale view never looks
	// current.
	version     uint64
	permissions handler.PermissionsVersion
	topics      *group.Topics
}

func (g *groupTopics) view() *group.Topics {
	version, permissions := g.topics.Version(), g.auth.Version()
	if v := g.last.Load(); v != nil && v.version == version && v.permissions == permissions {
		return v.topics
	}
	var all []group.Topic
	for _, t := range g.topics.All() {
		all = append(all, group.Topic{Name: t.Name, ID: t.ID, Partitions: int32(len(t.Partitions()))})
	}
	v := &topicsView{version, permissions, group.NewTopics(all)}
	g.last.Store(v)
	return v.topics
}

func (g *groupTopics) topicName(id [16]byte) (string, bool) {
	if t := g.topics.WithID(id); t != nil {
		return t.Name, true
	}
	return "", false
}

func (g *groupTopics) topicID(name string) (id [16]byte, ok bool) {
	if t := g.topics.Named(name); t != nil {
		return t.ID, true
	}
	return id, false
}

func (g *groupTopics) partitionExists(topic string, partition int32) bool {
	t := g.topics.Named(topic)
	return t != nil && t.Partition(partition) != nil
}

func (g *groupTopics) endOffset(topic string, partition int32) (int64, bool) {
	if t := g.topics.Named(topic); t != nil && t.Partition(partition) != nil {
		p := t.Partition(partition)
		return p.HighWatermark(), p.Log != nil
	}
	return 0, false
}
