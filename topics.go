// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// createTopics creates the missing topics that the topology reads or writes, including dead-letter topics.
func (i *Instance) createTopics(ctx context.Context, t *processor.Topology, policies plan.Policies, partitions int32) error {
	nodes := plan.GraphOf(t).Nodes
	names := plan.Written(nodes, policies)
	for _, n := range nodes {
		if n.Kind == plan.Source && !n.Internal && !n.Log && n.Topic != "" && !slices.Contains(names, n.Topic) {
			names = append(names, n.Topic)
		}
	}
	if err := i.CreateTopics(ctx, partitions, names...); err != nil || i.broker == nil {
		return err
	}
	return i.compactTables(ctx)
}

// compactTables turns on compaction for the source topics of tables on the bundled broker, unless they have an explicit
// cleanup policy or retention. Such topics may have been created by a producer or by an earlier version.
func (i *Instance) compactTables(ctx context.Context) error {
	if len(i.tables) == 0 {
		return nil
	}
	client, err := i.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	described, err := admin.DescribeTopicConfigs(ctx, i.tables...)
	if err != nil {
		return fmt.Errorf("describe the topics of tables: %w", err)
	}
	chosen := func(c kadm.Config) bool {
		return c.Source != kmsg.ConfigSourceDefaultConfig && slices.Contains([]string{"cleanup.policy", "retention.ms", "retention.bytes"}, c.Key)
	}
	var changes []kadm.AlterConfig
	for name, value := range tableConfigs() {
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: value})
	}
	for _, topic := range described {
		if topic.Err != nil || slices.ContainsFunc(topic.Configs, chosen) {
			continue
		}
		altered, err := admin.AlterTopicConfigs(ctx, changes, topic.Name)
		if err == nil {
			_, err = altered.On(topic.Name, func(r *kadm.AlterConfigsResponse) error { return r.Err })
		}
		if err != nil {
			return fmt.Errorf("compact topic %q of a table: %w", topic.Name, err)
		}
		i.log.Info("the topic of a table is compacted from now on, so that it keeps its rows", "topic", topic.Name)
	}
	return nil
}

func tableConfigs() map[string]*string {
	configs := map[string]*string{}
	for name, value := range topics.TableConfigs() {
		configs[name] = &value
	}
	return configs
}

// CreateTopics creates the topics that do not exist yet, with the brokers' default replication factor, and returns once
// they are visible. Topics of the topology's tables are compacted. If the brokers are unreachable, it logs a warning
// and waits until ctx ends.
func (i *Instance) CreateTopics(ctx context.Context, partitions int32, names ...string) error {
	client, err := i.NewClient(kgo.WithHooks(&waitLogger{log: i.log}))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	isTable := func(name string) bool { return slices.Contains(i.tables, name) }
	tables := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isTable(name) })
	if err := create(ctx, admin, partitions, tableConfigs(), tables); err != nil {
		return err
	}
	if err := create(ctx, admin, partitions, nil, slices.DeleteFunc(slices.Clone(names), isTable)); err != nil {
		return err
	}
	return awaitTopics(ctx, admin, names)
}

func create(ctx context.Context, admin *kadm.Client, partitions int32, configs map[string]*string, names []string) error {
	made, err := admin.CreateTopics(ctx, partitions, -1, configs, names...)
	if err != nil {
		return fmt.Errorf("create topics: %w", err)
	}
	for _, topic := range made.Sorted() {
		if errors.Is(topic.Err, kerr.TopicAuthorizationFailed) && exists(ctx, admin, topic.Topic) {
			continue // brokers check the permission before they check whether the topic exists
		}
		if topic.Err != nil && !errors.Is(topic.Err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("create topic %q: %w", topic.Topic, clientconfig.Needs("CREATE", topic.Err))
		}
	}
	return nil
}

func exists(ctx context.Context, admin *kadm.Client, name string) bool {
	listed, err := admin.ListTopics(ctx, name)
	return err == nil && listed.Has(name)
}

// awaitTopics waits until the topics appear in the metadata. On a cluster, CreateTopics returns before every broker
// knows them.
func awaitTopics(ctx context.Context, admin *kadm.Client, names []string) error {
	again := time.NewTicker(20 * time.Millisecond)
	defer again.Stop()
	for {
		listed, err := admin.ListTopics(ctx, names...)
		if err != nil {
			return fmt.Errorf("look for the topics that were created: %w", err)
		}
		if err := listed.Error(); err == nil || !kerr.IsRetriable(err) {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-again.C:
		}
	}
}

// A waitLogger logs once that a client cannot reach a broker.
type waitLogger struct {
	log    *slog.Logger
	logged atomic.Bool
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (p *waitLogger) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil && p.logged.CompareAndSwap(false, true) {
		p.log.Warn("no broker can be reached: waiting for one", "cause", err)
	}
}
