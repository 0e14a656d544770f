// SPDX-License-Identifier: Apache-2.0

package newtopic_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/newtopic"
	"github.com/millrace/millrace/internal/testkit/brokerproxy"
	"github.com/millrace/millrace/internal/testkit/brokertest"
)

type rejection = func(replicas int16, configs map[string]string) *kerr.Error

func above(brokers int16, also rejection) rejection {
	return func(replicas int16, configs map[string]string) *kerr.Error {
		if replicas > brokers {
			return kerr.InvalidReplicationFactor
		}
		return also(replicas, configs)
	}
}

func having(names ...string) rejection {
	return func(_ int16, configs map[string]string) *kerr.Error {
		if slices.ContainsFunc(names, func(name string) bool { return configs[name] != "" }) {
			return kerr.PolicyViolation
		}
		return nil
	}
}

type withoutMetadata struct{ kmsg.Requestor }

func (w withoutMetadata) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.Metadata.Int16() {
		return req.ResponseKind(), nil
	}
	return w.Requestor.Request(ctx, req)
}

func TestATopicGetsAllThatTheClusterAccepts(t *testing.T) {
	const policy, segment, size, inSync = "cleanup.policy", "segment.bytes", "max.message.bytes", newtopic.MinInSync
	for name, tt := range map[string]struct {
		reject      rejection
		down        bool // one broker
		groups      bool // the topic of group offsets can be seen, with its three replicas
		replication int16
		replicas    int
		configs     []string
		err         error
	}{
		"three brokers":                  {replicas: 3, configs: []string{policy, size, inSync, segment}},
		"one of them is down":            {down: true, replicas: 3, configs: []string{policy, size, inSync, segment}},
		"two brokers":                    {reject: above(2, having()), replicas: 2, configs: []string{policy, size, segment}},
		"two, and no even factor":        {reject: above(2, brokerproxy.Redpanda().RejectCreation), replicas: 1, configs: []string{policy, size, segment}},
		"only two of three count":        {reject: above(2, having()), groups: true, err: kerr.InvalidReplicationFactor},
		"a chosen factor is too high":    {reject: above(2, having()), replication: 3, err: kerr.InvalidReplicationFactor},
		"a chosen factor":                {replication: 2, replicas: 2, configs: []string{policy, size, segment}},
		"one config is rejected":         {reject: having(segment), replicas: 3, configs: []string{policy, size, inSync}},
		"two configs are rejected":       {reject: brokerproxy.MSKServerless().RejectCreation, replicas: 3, configs: []string{policy, size}},
		"a config, on two brokers":       {reject: above(2, having(size)), replicas: 2, configs: []string{policy, segment}},
		"a necessary config is rejected": {reject: having(policy), err: newtopic.ErrConfig},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := brokertest.NewCluster(t)
				client, err := kgo.NewClient(kgo.SeedBrokers("b1:9092"), kgo.Dialer(brokerproxy.Product{RejectCreation: tt.reject}.Wrap(c.Dial)))
				if err != nil {
					t.Fatal(err)
				}
				defer client.Close()
				admin := kadm.NewClient(client)
				var asked kmsg.Requestor = withoutMetadata{client}
				if tt.groups {
					asked = client
					brokertest.Await(t, "group offsets have a topic", func() bool { return admin.FindGroupCoordinators(t.Context(), "g").Ok() })
				}
				if tt.down {
					c.Stop(3)
					brokertest.Await(t, "two brokers are listed", func() bool {
						listed, _ := admin.ListBrokers(t.Context())
						return len(listed) == 2
					})
				}
				var created []string
				brokertest.Await(t, "there is a controller", func() bool {
					created, err = newtopic.Create(t.Context(), asked, slog.New(slog.DiscardHandler), newtopic.Topic{
						Name: "t", Partitions: 1, Replication: tt.replication, Configs: map[string]string{policy: "compact"},
						Optional: map[string]string{segment: "52428800", size: "8000000", inSync: "2"},
					})
					return !kerr.IsRetriable(err)
				})
				if !errors.Is(err, tt.err) || (err == nil) != slices.Equal(created, []string{"t"}) {
					t.Fatalf("Create() = %v, %v; want error %v", created, err, tt.err)
				}
				if err != nil {
					return
				}
				replicas, configs := describe(t, admin, "t")
				if replicas != tt.replicas || !slices.Equal(configs, tt.configs) {
					t.Errorf("%d replicas and configs %v, want %d and %v", replicas, configs, tt.replicas, tt.configs)
				}
			})
		})
	}
}

// describe returns the replication factor of a topic, and the sorted names of its own configs.
func describe(t *testing.T, admin *kadm.Client, topic string) (replicas int, configs []string) {
	own := map[string]bool{}
	brokertest.Await(t, "the topic is known", func() bool {
		listed, _ := admin.ListTopics(t.Context(), topic)
		described, _ := admin.DescribeTopicConfigs(t.Context(), topic)
		found, _ := described.On(topic, nil)
		for _, c := range found.Configs {
			if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				own[c.Key] = true
			}
		}
		replicas = listed[topic].Partitions.NumReplicas()
		return replicas > 0 && len(own) > 0
	})
	return replicas, slices.Sorted(maps.Keys(own))
}
