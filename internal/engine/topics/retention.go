// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// defaultRetention is Apache Kafka's default retention.
const defaultRetention = 7 * 24 * time.Hour

// TableConfigs returns the configs for a table's output topic. The topic keeps the last record of each key forever, and
// older records for Kafka's default retention. Consumers need the older records to read the topic as a stream, or to
// join old events with the rows of their time.
func TableConfigs() map[string]string {
	return map[string]string{cleanupPolicy: "compact", "min.compaction.lag.ms": strconv.FormatInt(defaultRetention.Milliseconds(), 10)}
}

// retention returns the config by which a topic deletes records, as name=value. It returns "" if the topic deletes
// none, or if its configs are unknown.
func retention(configs map[string]string) string {
	for _, name := range []string{retentionMs, retentionBytes} {
		if _, deletes := retentionLimit(configs, name); deletes {
			return name + "=" + configs[name]
		}
	}
	return ""
}

// retentionLimit returns the value of retention.ms or retention.bytes, and whether a topic deletes records by it.
func retentionLimit(configs map[string]string, name string) (limit int64, deletes bool) {
	policy := configs[cleanupPolicy]
	limit, err := strconv.ParseInt(configs[name], 10, 64)
	return limit, err == nil && limit >= 0 && (policy == "" || strings.Contains(policy, "delete"))
}

// RetentionOf returns the retention of an output topic that is missing from [Limits]. Brokers with automatic topic
// creation create the topic first.
func RetentionOf(ctx context.Context, c kafkaio.Cluster, name string, log *slog.Logger) (task.Retention, error) {
	for {
		err := awaitCreation(ctx, c, []string{name}, log)
		if _, missing := errors.AsType[*Error](err); missing || errors.Is(err, kerr.TopicAuthorizationFailed) {
			return task.Retention{Ms: task.Unlimited}, nil // the write will fail and report the cause
		}
		if err != nil {
			return task.Retention{}, err
		}
		limits, err := describeLimits(ctx, c, []string{name})
		if known, ok := limits.Ages[name]; ok || err != nil {
			return known, err
		}
		if len(limits.hidden) > 0 {
			return task.Retention{Hidden: true}, nil
		}
		if err := backoff.Sleep(ctx, absentPause); err != nil { // not all brokers know the topic yet
			return task.Retention{}, err
		}
	}
}

// addHidden adds the finding that the user may not read a topic's retention. cure is the rest of the message after
// "grant DescribeConfigs on".
func (s *Survey) addHidden(topic, cure string) {
	s.add(true, topic, "could lose records to its retention unnoticed, since the user may not DESCRIBE_CONFIGS it: grant DescribeConfigs on %s", cure)
}

// checkGlobals finds global tables whose topics delete rows. Such a topic is the only durable copy of its table.
func (s *Survey) checkGlobals(ctx context.Context, c kafkaio.Cluster, p *plan.Plan) error {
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
		if kafkaio.Hidden(configs, name) {
			s.addHidden(name, "it; or use ktable.GlobalWith and ktable.AllowRetention if rows may expire")
		} else if limit := retention(configs[name]); limit != "" {
			s.add(true, name, "feeds a global table and has %s, so an instance with an empty store would miss the rows that were deleted: "+
				"compact it (millrace configs alter topic %s --set %s=compact), or use ktable.GlobalWith and ktable.AllowRetention if rows may expire", limit, name, cleanupPolicy)
		}
	}
	return nil
}

// stopExpiry turns off the retention of internal topics. The application deletes their records itself once it has
// processed them.
func (s *Survey) stopExpiry(ctx context.Context, c kafkaio.Cluster) error {
	for _, name := range s.expiring {
		if err := c.SetTopicConfigs(ctx, name, map[string]string{retentionMs: "-1", retentionBytes: "-1"}); err != nil {
			return &Error{fmt.Errorf("the retention of internal topic %q would delete records that are still needed: set its %s and %s to -1: %w", name, retentionMs, retentionBytes, err)}
		}
	}
	return nil
}
