// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"strings"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// logs returns the topics of the sources with [plan.Node.Log].
func logs(p *plan.Plan) (names []string) {
	for _, sub := range p.Globals {
		if sub.Sources[0].Log {
			names = append(names, sub.Name)
		}
	}
	return names
}

// newLog describes a topic that keeps all its records in one order.
func newLog(name string, replication int16) kafkaio.NewTopic {
	configs := map[string]string{cleanupPolicy: "delete", retentionMs: "-1", retentionBytes: "-1"}
	return kafkaio.NewTopic{Name: name, Partitions: 1, Replication: replication, Configs: configs}
}

// checkLogs finds the logs that would lose records or their order.
func (s *Survey) checkLogs(ctx context.Context, c kafkaio.Cluster, p *plan.Plan) error {
	var there []string
	for _, name := range logs(p) {
		if _, ok := s.Found[name]; ok {
			there = append(there, name)
		}
	}
	configs, err := c.TopicConfigs(ctx, there, []string{cleanupPolicy, retentionMs, retentionBytes})
	if err != nil {
		return err
	}
	for _, name := range there {
		switch n := s.Found[name].Partitions; {
		case n != 1:
			s.add(true, name, "holds rules and has %d partitions, so its records have no order: "+
				"delete it, or name a new topic; the application creates it with one partition", n)
		case kafkaio.Hidden(configs, name):
			s.addHidden(name, "it")
		case retention(configs[name]) != "" || strings.Contains(configs[name][cleanupPolicy], "compact"):
			s.add(true, name, "holds rules and deletes old records, so a new instance or a replay would use other rules: keep them "+
				"(millrace configs alter topic %s --set %s=delete --set %s=-1 --set %s=-1)", name, cleanupPolicy, retentionMs, retentionBytes)
		}
	}
	return nil
}
