// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"log/slog"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

const (
	maxMessageBytes = "max.message.bytes"
	fromArrival     = "retention.from.arrival" // a config of the bundled broker
)

// Limits holds the limits on the records of the topics that are written. A topic whose configs are unknown has no
// entry.
type Limits struct {
	// Bytes has the maximum record size, by topic. A record is checked before it is sent, because a rejection by the
	// broker would end the whole application.
	Bytes map[string]int
	// Ages has, by topic, how old a record's timestamp may be before retention deletes the record.
	Ages map[string]task.Retention

	hidden []string // topics whose configs the user may not read
}

// HiddenOutputs returns a fatal finding for each output topic whose retention the user may not read.
func (l Limits) HiddenOutputs() []Finding {
	var s Survey
	for _, name := range l.hidden {
		if _, internal := l.Ages[name]; !internal {
			s.addHidden(name, "it; or, if old results may be deleted at once, pass --write-expired-results (Config.WriteExpiredResults)")
		}
	}
	return s.Findings
}

// LimitsOf returns the limits of the topics that a plan writes, except for dynamically chosen topics. It also sets
// their batch size limits in c.
func LimitsOf(ctx context.Context, c kafkaio.Cluster, p *plan.Plan, policies plan.Policies, log *slog.Logger) Limits {
	names := p.Written(policies)
	var internal []string
	for _, s := range p.Subs {
		for _, n := range s.Nodes {
			if n.Kind == plan.Sink && n.Internal {
				internal = append(internal, n.Topic)
			}
		}
		for _, st := range s.Stores {
			internal = append(internal, p.Changelog(st.Name))
		}
	}
	limits, err := describeLimits(ctx, c, slices.Compact(slices.Sorted(slices.Values(append(names, internal...)))))
	if err != nil {
		log.Debug("the limits of topics are not known", "err", err)
	}
	for _, name := range internal { // SetUp turns their retention off
		limits.Ages[name] = task.Retention{Ms: task.Unlimited}
	}
	for name, bytes := range limits.Bytes {
		c.Limit(name, int32(bytes))
	}
	return limits
}

func describeLimits(ctx context.Context, c kafkaio.Cluster, names []string) (Limits, error) {
	limits := Limits{Bytes: map[string]int{}, Ages: map[string]task.Retention{}}
	configs, err := c.TopicConfigs(ctx, names, []string{maxMessageBytes, cleanupPolicy, retentionMs, timestampType, fromArrival})
	for _, name := range names {
		config := configs[name]
		if kafkaio.Hidden(configs, name) {
			limits.hidden = append(limits.hidden, name)
		}
		if config == nil {
			continue
		}
		if n, err := strconv.ParseInt(config[maxMessageBytes], 10, 32); err == nil {
			limits.Bytes[name] = int(n)
		}
		ms, deletes := retentionLimit(config, retentionMs)
		if !deletes || config[timestampType] == "LogAppendTime" || config[fromArrival] == "true" {
			ms = task.Unlimited
		}
		limits.Ages[name] = task.Retention{Ms: ms}
	}
	return limits, err
}
