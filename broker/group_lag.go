// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/group"
)

// maxLagSeries limits both the number of groups whose offsets a scrape reads and the number of (group, topic) series.
// Above either limit, the scrape reports no consumer lag.
const maxLagSeries = 2000

// A groupTopic is a group and a topic for which it has committed offsets.
type groupTopic struct{ group, topic string }

// lags sends, for each group and topic, how far the committed offsets are behind the high watermarks. A partition
// without a committed offset does not count, because only its consumer knows where it will start.
func (c *collector) lags(ctx context.Context, ch chan<- prometheus.Metric, groups []kmsg.ListGroupsResponseGroup) {
	if len(groups) == 0 || len(groups) > c.b.metrics.maxLags {
		return
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version = 8
	for _, g := range groups {
		rg := kmsg.NewOffsetFetchRequestGroup() // null topics select all topics
		rg.Group = g.Group
		req.Groups = append(req.Groups, rg)
	}
	sums := make(map[groupTopic]int64)
	for _, g := range c.b.groups.OffsetFetch(ctx, group.Client{ID: "metrics"}, req).Groups {
		for i := range g.Topics {
			if lag, ok := c.b.lagOf(&g.Topics[i]); ok && g.ErrorCode == 0 {
				sums[groupTopic{g.Group, g.Topics[i].Topic}] = lag
			}
		}
	}
	if len(sums) > c.b.metrics.maxLags {
		return
	}
	for _, of := range slices.SortedFunc(maps.Keys(sums), func(a, b groupTopic) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic))
	}) {
		gauge(ch, c.desc.groupLag, sums[of], of.group, of.topic)
	}
}

// lagOf sums the lags of a topic's partitions. ok is false if no partition has a known lag.
func (b *Broker) lagOf(t *kmsg.OffsetFetchResponseGroupTopic) (lag int64, ok bool) {
	known := b.topics.Named(t.Topic)
	if known == nil {
		return 0, false
	}
	for _, p := range t.Partitions {
		part := known.Partition(p.Partition)
		if part == nil || part.Log == nil || p.Offset < 0 || p.ErrorCode != 0 {
			continue
		}
		lag, ok = lag+max(0, part.HighWatermark()-p.Offset), true
	}
	return lag, ok
}
