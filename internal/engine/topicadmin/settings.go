// SPDX-License-Identifier: Apache-2.0

package topicadmin

import (
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// Settings are the properties of a topic that are preserved when it is recreated.
type Settings struct {
	Replication int16             `json:"replication"`
	Configs     map[string]string `json:"configs"`  // only the configs set on the topic itself
	MaxBytes    int32             `json:"maxBytes"` // the effective maximum batch size
}

// MaxBytesConfig is the topic config that limits the size of a batch.
const MaxBytesConfig = "max.message.bytes"

// SettingsOf returns the settings of the named topics.
func (c *Cluster) SettingsOf(ctx context.Context, names []string) (map[string]Settings, error) {
	details, err := c.Admin.ListTopics(ctx, names...)
	if err != nil {
		return nil, err
	}
	described, err := c.Admin.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return nil, err
	}
	all := map[string]Settings{}
	for _, d := range described {
		if d.Err != nil {
			return nil, fmt.Errorf("configs of topic %q: %w", d.Name, d.Err)
		}
		s := Settings{int16(details[d.Name].Partitions.NumReplicas()), map[string]string{}, kafkaio.DefaultMaxRecordBytes}
		for _, c := range d.Configs {
			if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				s.Configs[c.Key] = c.MaybeValue()
			}
			if n, err := strconv.ParseInt(c.MaybeValue(), 10, 32); err == nil && c.Key == MaxBytesConfig {
				s.MaxBytes = int32(n)
			}
		}
		all[d.Name] = s
	}
	return all, nil
}

// Topic returns the definition of a topic with these settings.
func (s Settings) Topic(name string, partitions int32) kafkaio.NewTopic {
	return kafkaio.NewTopic{Name: name, Partitions: partitions, Replication: s.Replication, Configs: s.Configs}
}
