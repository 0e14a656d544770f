// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
)

// settings are the properties of a topic that are preserved when it is recreated.
type settings struct {
	Replication int16             `json:"replication"`
	Configs     map[string]string `json:"configs"`  // only the configs set on the topic itself
	MaxBytes    int32             `json:"maxBytes"` // the effective maximum batch size
}

const maxBytesConfig = "max.message.bytes"

// settingsOf returns the settings of the named topics.
func (c *cluster) settingsOf(ctx context.Context, names []string) (map[string]settings, error) {
	details, err := c.admin.ListTopics(ctx, names...)
	if err != nil {
		return nil, err
	}
	described, err := c.admin.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return nil, err
	}
	all := map[string]settings{}
	for _, d := range described {
		if d.Err != nil {
			return nil, fmt.Errorf("configs of topic %q: %w", d.Name, d.Err)
		}
		s := settings{int16(details[d.Name].Partitions.NumReplicas()), map[string]string{}, kafkaio.DefaultMaxRecordBytes}
		for _, c := range d.Configs {
			if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				s.Configs[c.Key] = c.MaybeValue()
			}
			if n, err := strconv.ParseInt(c.MaybeValue(), 10, 32); err == nil && c.Key == maxBytesConfig {
				s.MaxBytes = int32(n)
			}
		}
		all[d.Name] = s
	}
	return all, nil
}

// retainingTopic returns the definition of a topic that accepts all records of m, and never deletes any by retention.
func (m *move) retainingTopic(name string) kafkaio.NewTopic {
	t := topics.NewInternal(plan.Internal{Name: name}, m.Partitions, m.Settings.Replication)
	t.Configs["retention.bytes"], t.Configs[maxBytesConfig] = "-1", strconv.Itoa(int(m.Settings.MaxBytes))
	return t
}

// replacement returns the definition of the topic that replaces the old one. An input topic gets its original configs
// only after it is filled, because those configs may make the broker reject or overwrite old timestamps.
func (m *move) replacement() kafkaio.NewTopic {
	if m.Role == Input || m.Role == Backlog {
		return m.retainingTopic(m.Topic)
	}
	return kafkaio.NewTopic{Name: m.Topic, Partitions: m.Partitions, Replication: m.Settings.Replication, Configs: m.Settings.Configs}
}

// restoreConfigs restores the original configs of an input.
func (c *cluster) restoreConfigs(ctx context.Context, m *move) error {
	var configs []kadm.AlterConfig
	for key, value := range m.Settings.Configs {
		configs = append(configs, kadm.AlterConfig{Name: key, Value: &value})
	}
	done, err := c.admin.AlterTopicConfigsState(ctx, configs, m.Topic)
	for _, d := range done {
		err = cmp.Or(err, d.Err)
	}
	if err != nil {
		return fmt.Errorf("set the configs of topic %q: %w", m.Topic, err)
	}
	return nil
}
