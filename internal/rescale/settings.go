// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
)

// retainingTopic returns the definition of a topic that accepts all records of m, and never deletes any by retention.
func (m *move) retainingTopic(name string) kafkaio.NewTopic {
	t := topics.NewInternal(plan.Internal{Name: name}, m.Partitions, m.Settings.Replication)
	t.Configs["retention.bytes"], t.Configs[topicadmin.MaxBytesConfig] = "-1", strconv.Itoa(int(m.Settings.MaxBytes))
	return t
}

// replacement returns the definition of the topic that replaces the old one. An input topic gets its original configs
// only after it is filled, because those configs may make the broker reject or overwrite old timestamps.
func (m *move) replacement() kafkaio.NewTopic {
	if m.Role == Input || m.Role == Backlog {
		return m.retainingTopic(m.Topic)
	}
	return m.Settings.Topic(m.Topic, m.Partitions)
}

// restoreConfigs restores the original configs of an input.
func (j *job) restoreConfigs(ctx context.Context, m *move) error {
	var configs []kadm.AlterConfig
	for key, value := range m.Settings.Configs {
		configs = append(configs, kadm.AlterConfig{Name: key, Value: &value})
	}
	done, err := j.Admin.AlterTopicConfigsState(ctx, configs, m.Topic)
	for _, d := range done {
		err = cmp.Or(err, d.Err)
	}
	if err != nil {
		return fmt.Errorf("set the configs of topic %q: %w", m.Topic, err)
	}
	return nil
}
