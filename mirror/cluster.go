// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/newtopic"
	"github.com/millrace/millrace/internal/kafka/zerocopy"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// retryTimeout is how long a request is retried. After that, the flow restarts from its last commit.
const retryTimeout = 30 * time.Second

// A clusterClient is the client of one cluster, with the cluster's alias.
type clusterClient struct {
	alias  string
	client *zerocopy.Client
	admin  *kadm.Client
}

func openCluster(c Cluster, log *slog.Logger) (*clusterClient, error) {
	opts := []kgo.Opt{
		kgo.ClientID("millrace-mirror"), kgo.MetadataMinAge(250 * time.Millisecond), kgo.BrokerMaxReadBytes(1 << 30),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), decompress.Limit(),
	}
	if seeds := clientconfig.Addresses(c.Brokers); len(seeds) > 0 {
		opts = append(opts, kgo.SeedBrokers(seeds...))
	}
	client, err := zerocopy.Open(log.With("cluster", c.Alias), append(opts, c.ClientOptions...)...)
	if err != nil {
		return nil, fmt.Errorf("cluster %s: %w", c.Alias, err)
	}
	return &clusterClient{c.Alias, client, kadm.NewClient(client.Client)}, nil
}

// A layout is a cluster's metadata about its brokers and topics.
type layout struct {
	id      string
	brokers []string
	topics  map[string]topicLayout // the topics that exist and that the client may describe
}

type topicLayout struct {
	id      [16]byte
	leaders []leader // indexed by partition
}

type leader struct{ node, epoch int32 } // both are -1 if the partition has no leader

func (t topicLayout) leader(partition int32) leader {
	if partition < 0 || int(partition) >= len(t.leaders) {
		return leader{-1, -1}
	}
	return t.leaders[partition]
}

// mark returns the id under which a topic appears in the record header that prevents mirroring loops. It is the topic's
// id if the cluster has topic ids, and otherwise the cluster's id. Cluster ids are less reliable, because people copy
// them from example configs.
func (l layout) mark(topic string) []byte {
	if id := l.topics[topic].id; id != [16]byte{} {
		return base64.RawURLEncoding.AppendEncode(nil, id[:])
	}
	return []byte(l.id)
}

// layout fetches the metadata of the given topics, or of all topics if none is given.
func (s *clusterClient) layout(ctx context.Context, topics ...string) (layout, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return layout{}, fmt.Errorf("ask %s for its topics: %w", s.alias, err)
	}
	l := layout{id: text(resp.ClusterID), topics: map[string]topicLayout{}}
	for _, b := range resp.Brokers {
		l.brokers = append(l.brokers, fmt.Sprint(b.Host, ":", b.Port))
	}
	slices.Sort(l.brokers)
	for _, t := range resp.Topics {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code && len(topics) > 0 {
			return l, fmt.Errorf("topic %s of %s: %w", text(t.Topic), s.alias, clientconfig.Needs("DESCRIBE", kerr.TopicAuthorizationFailed))
		}
		if t.ErrorCode != 0 || len(t.Partitions) == 0 {
			continue
		}
		leaders := slices.Repeat([]leader{{-1, -1}}, len(t.Partitions))
		for _, p := range t.Partitions {
			if p.Partition >= 0 && int(p.Partition) < len(leaders) {
				leaders[p.Partition] = leader{p.Leader, p.LeaderEpoch}
			}
		}
		l.topics[text(t.Topic)] = topicLayout{t.TopicID, leaders}
	}
	return l, nil
}

// create creates a topic unless it exists, and reports whether it created the topic.
func (s *clusterClient) create(ctx context.Context, log *slog.Logger, t newtopic.Topic) (bool, error) {
	created, err := newtopic.Create(ctx, s.client, log, t)
	if err != nil {
		return false, fmt.Errorf("cluster %s: %w", s.alias, err)
	}
	return len(created) > 0, nil
}

// ensure creates one of the mirror's own topics, and waits until it has a leader.
func (s *clusterClient) ensure(ctx context.Context, log *slog.Logger, topic string, replicas int16) error {
	return retry(ctx, func() error {
		l, err := s.layout(ctx, topic)
		if err != nil || l.topics[topic].leader(0).node >= 0 {
			return err
		}
		// Use small segments. Compaction skips the active segment, and the mirror reads the whole topic at every start.
		if _, exists := l.topics[topic]; !exists {
			if _, err := s.create(ctx, log, newtopic.Topic{
				Name: topic, Partitions: 1, Replication: replicas,
				Configs: map[string]string{"cleanup.policy": "compact"}, Optional: map[string]string{"segment.bytes": "16777216"},
			}); err != nil {
				return err
			}
		}
		return fmt.Errorf("topic %s of %s: %w", topic, s.alias, kerr.LeaderNotAvailable)
	})
}

// retry calls the function try until it returns nil or an error that is not a retriable Kafka error. It gives up after
// retryTimeout.
func retry(ctx context.Context, try func() error) error {
	delays := backoff.Exponential{First: 2 * time.Millisecond, Max: 500 * time.Millisecond}
	for n, began := 1, time.Now(); ; n++ {
		err := try()
		if !isRetriable(err) || time.Since(began) > retryTimeout {
			return err
		}
		if err := delays.Wait(ctx, n); err != nil {
			return err
		}
	}
}

func isRetriable(err error) bool {
	return kerr.IsRetriable(err) || errors.Is(err, kerr.ConcurrentTransactions)
}

// explain adds the broker's error message to err.
func explain(err error, message *string) error {
	if err == nil || text(message) == "" {
		return err
	}
	return fmt.Errorf("%w (%s)", err, *message)
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
