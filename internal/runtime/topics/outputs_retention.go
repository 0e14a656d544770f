// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/runtime/link"
)

// Retentions returns retention.ms of the topics that delete records by the timestamps that their producers give them. Such a
// topic may delete a result of an old event right after it is written. Topics whose configs the user may not see are left out.
func Retentions(ctx context.Context, c link.Cluster, names []string) (map[string]time.Duration, error) {
	const (
		timestamps  = "message.timestamp.type"
		fromArrival = "retention.from.arrival" // of the bundled broker
	)
	configs, err := c.TopicConfigs(ctx, names, []string{cleanupPolicy, retentionMs, timestamps, fromArrival})
	if err != nil {
		return nil, err
	}
	found := map[string]time.Duration{}
	for topic, config := range configs {
		ms, err := strconv.ParseInt(config[retentionMs], 10, 44) // more bits are centuries, and no Duration
		if err == nil && ms >= 0 && strings.Contains(config[cleanupPolicy], "delete") && config[timestamps] != "LogAppendTime" && config[fromArrival] != "true" {
			found[topic] = time.Duration(ms) * time.Millisecond
		}
	}
	return found, nil
}
