// SPDX-License-Identifier: Apache-2.0

package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/newtopic"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// maxMessageBytes is the max.message.bytes of a new topic.
const maxMessageBytes = 8 << 20

// load creates or checks the topic, and reads it. It retries, because a new topic takes a moment to reach all brokers.
func (s *Store) load(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	if err := s.reader.Client.Ping(limited); err != nil {
		return fmt.Errorf("reach a broker: %w", err)
	}
	for {
		err := s.prepareTopic(limited)
		if err == nil {
			err = s.read(ctx)
		}
		if !kerr.IsRetriable(err) || backoff.Sleep(limited, 100*time.Millisecond) != nil {
			return err
		}
	}
}

func (s *Store) prepareTopic(ctx context.Context) error {
	admin := kadm.NewClient(s.reader.Client)
	described, err := admin.DescribeTopicConfigs(ctx, s.cfg.Topic)
	topic, missing := described.On(s.cfg.Topic, nil)
	switch err = cmp.Or(err, missing, topic.Err); {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return s.createTopic(ctx)
	case err != nil:
		return fmt.Errorf("describe topic %s: %w", s.cfg.Topic, clientconfig.Needs("DESCRIBE_CONFIGS", err))
	}
	for _, c := range topic.Configs {
		if c.Key == "cleanup.policy" && c.MaybeValue() != "compact" {
			return fmt.Errorf("topic %s has cleanup.policy=%s, so retention would delete schemas: set cleanup.policy=compact", s.cfg.Topic, c.MaybeValue())
		}
	}
	return nil
}

func (s *Store) createTopic(ctx context.Context) error {
	created, err := newtopic.Create(ctx, s.reader.Client, s.cfg.Logger, newtopic.Topic{
		Name: s.cfg.Topic, Partitions: 1, Replication: s.cfg.Replicas, Configs: map[string]string{"cleanup.policy": "compact"},
		Optional: map[string]string{"max.message.bytes": strconv.Itoa(maxMessageBytes), newtopic.MinInSync: "2"},
	})
	if len(created) > 0 {
		s.cfg.Logger.Info("created the registry's topic", "topic", s.cfg.Topic)
	}
	return err
}
