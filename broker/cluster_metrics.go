// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// A clusterCollector reports the gauges that exist only in a cluster.
type clusterCollector struct {
	b                                                                      *Broker
	controller, inTouch, brokers, offset, leaders, moving, maxLag, damaged *prometheus.Desc
}

func newClusterCollector(b *Broker) *clusterCollector {
	d := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("millrace_broker_"+name, help, labels, nil)
	}
	return &clusterCollector{
		b:          b,
		controller: d("active_controller", "1 on the broker that is the controller, else 0."),
		inTouch:    d("in_touch", "1 while this broker can reach the controller; 0 while it cannot, and so serves no clients."),
		brokers:    d("cluster_brokers", "Registered brokers by state: serving, draining, fenced.", "state"),
		offset:     d("metadata_offset", "Metadata records that this broker has applied."),
		leaders:    d("leader_partitions", "Partitions that this broker leads."),
		moving:     d("reassigning_partitions", "Partitions that this broker leads and whose replicas are being moved."),
		maxLag:     d("replica_lag_max", "Largest lag of a follower, in offsets, over the partitions that this broker leads.", "follower"),
		damaged:    d("damaged_replicas", "Replicas on this broker that are damaged, or are being copied again because of damage."),
	}
}

// Describe implements [prometheus.Collector].
func (c *clusterCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.controller, c.inTouch, c.brokers, c.offset, c.leaders, c.moving, c.maxLag, c.damaged} {
		ch <- d
	}
}

// Collect implements [prometheus.Collector].
func (c *clusterCollector) Collect(ch chan<- prometheus.Metric) {
	b, m := c.b, c.b.meta.Image()
	active, _ := b.cluster.Controller()
	gauge(ch, c.controller, oneIf(active.ID == b.cfg.NodeID))
	gauge(ch, c.inTouch, oneIf(!b.cluster.Isolated()))
	gauge(ch, c.offset, m.Offset)
	gauge(ch, c.damaged, b.topics.Repairs())
	var fenced, draining int
	for other := range m.Brokers.All() {
		fenced, draining = fenced+oneIf(other.Fenced), draining+oneIf(other.Draining)
	}
	gauge(ch, c.brokers, m.Brokers.Len()-fenced-draining, "serving")
	gauge(ch, c.brokers, draining, "draining")
	gauge(ch, c.brokers, fenced, "fenced")

	leaders, moving, lags := 0, 0, make(map[int32]int64)
	for p := range b.topics.Partitions() {
		if state := p.State(); p.Leads() {
			leaders, moving = leaders+1, moving+oneIf(state.Reassigning())
			p.Lags(func(follower int32, lag int64) { lags[follower] = max(lags[follower], lag) })
		}
	}
	gauge(ch, c.leaders, leaders)
	gauge(ch, c.moving, moving)
	for follower, lag := range lags {
		gauge(ch, c.maxLag, lag, strconv.Itoa(int(follower)))
	}
}

func oneIf(is bool) int {
	if is {
		return 1
	}
	return 0
}
