// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime/link"
)

// Limits asks how large records may be in the topics that are written, so that a
// record that is larger is known before anything of it is sent: a failure that comes
// back from the broker would end the whole application.
func Limits(ctx context.Context, c link.Cluster, p *plan.Plan, log *slog.Logger) map[string]int {
	topics := map[string]bool{}
	for _, s := range p.Subs {
		for _, n := range s.Nodes {
			if n.Kind == plan.Sink && n.Topic != "" {
				topics[n.Topic] = true
			}
		}
		for _, st := range s.Stores {
			topics[p.Changelog(st.Name)] = true
		}
	}
	const key = "max.message.bytes"
	configs, err := c.TopicConfigs(ctx, slices.Sorted(maps.Keys(topics)), []string{key})
	if err != nil {
		log.Debug("how large records of topics may be is not known", "err", err)
	}
	limits := map[string]int{}
	for topic, config := range configs {
		if n, err := strconv.ParseInt(config[key], 10, 32); err == nil {
			limits[topic] = int(n)
			c.Limit(topic, int32(min(n, math.MaxInt32)))
		}
	}
	return limits
}
