// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime/link"
)

// TableConfigs returns the configs of a topic that is created for a table. It keeps the last record of each key for good, and
// the others for Kafka's default retention: consumers that read it as a stream, or join a backlog with it, need those.
func TableConfigs() map[string]string {
	const week = 7 * 24 * time.Hour
	return map[string]string{cleanupPolicy: "compact", "min.compaction.lag.ms": strconv.FormatInt(week.Milliseconds(), 10)}
}

// retention returns the config, as name=value, by which a topic deletes records; "" if it deletes none, or that is not known.
func retention(configs map[string]string) string {
	if policy := configs[cleanupPolicy]; policy != "" && !strings.Contains(policy, "delete") {
		return ""
	}
	for _, name := range []string{retentionMs, retentionBytes} {
		if limit, err := strconv.ParseInt(configs[name], 10, 64); err == nil && limit >= 0 {
			return name + "=" + configs[name]
		}
	}
	return ""
}

// checkGlobals finds global tables whose topics delete rows. Such a topic is the only durable copy of its table.
func (s *Survey) checkGlobals(ctx context.Context, c link.Cluster, p *plan.Plan) error {
	var names []string
	for _, sub := range p.Globals {
		if sub.Sources[0].Table {
			names = append(names, sub.Name)
		}
	}
	configs, err := c.TopicConfigs(ctx, names, []string{cleanupPolicy, retentionMs, retentionBytes})
	if err != nil {
		return err
	}
	for _, name := range names {
		if limit := retention(configs[name]); limit != "" {
			s.add(true, name, "is that of a global table and has %s, so an instance with an empty store would miss the rows that were deleted: "+
				"compact it (millrace configs alter topic %s --set %s=compact), or use ktable.GlobalWith and ktable.AllowRetention if rows may expire", limit, name, cleanupPolicy)
		}
	}
	return nil
}

// stopExpiry turns off the retention of internal topics. The application deletes their records when it is done with them.
func (s *Survey) stopExpiry(ctx context.Context, c link.Cluster) error {
	for _, name := range s.expiring {
		if err := c.SetTopicConfigs(ctx, name, map[string]string{retentionMs: "-1", retentionBytes: "-1"}); err != nil {
			return &Error{fmt.Errorf("the retention of internal topic %q would delete records that are still needed: set its %s and %s to -1: %w", name, retentionMs, retentionBytes, err)}
		}
	}
	return nil
}
