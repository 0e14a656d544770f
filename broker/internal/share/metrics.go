// SPDX-License-Identifier: Apache-2.0

package share

import (
	"context"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	maxSeries     = 2000 // limit on the pairs of group and topic; above it, per-topic metrics are omitted
	scrapeTimeout = time.Second
)

type collector struct {
	c                              *Coordinator
	sessions, records, lag, locked *prometheus.Desc
}

// Collector returns the metrics of share groups. There are none before the first group.
func (c *Coordinator) Collector() prometheus.Collector {
	d := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("millrace_broker_share_"+name, help, labels, nil)
	}
	return &collector{
		c:        c,
		sessions: d("sessions", "Share sessions that are open."),
		records:  d("records_total", "Records of share groups by what happened to them.", "event"),
		lag:      d("lag", "Records that a share group has not finished.", "group", "topic"),
		locked:   d("locked_records", "Records that members of a share group have locked.", "group", "topic"),
	}
}

// Describe implements [prometheus.Collector].
func (m *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.sessions, m.records, m.lag, m.locked} {
		ch <- d
	}
}

// Collect implements [prometheus.Collector].
func (m *collector) Collect(ch chan<- prometheus.Metric) {
	if m.c.machines.Load() == nil {
		return
	}
	m.c.mu.Lock()
	sessions := m.c.sessions
	m.c.mu.Unlock()
	ch <- prometheus.MustNewConstMetric(m.sessions, prometheus.GaugeValue, float64(sessions))
	for i, event := range [outcomes]string{
		nDelivered: "delivered", nAccepted: "accepted", nReleased: "released", nRejected: "rejected", nRenewed: "renewed",
		nExpired: "expired", nExhausted: "exhausted", nDeadLettered: "dead_lettered", nLetterLost: "dead_letter_lost",
	} {
		ch <- prometheus.MustNewConstMetric(m.records, prometheus.CounterValue, float64(m.c.tally[i].Load()), event)
	}
	if sums := m.sums(); len(sums) <= maxSeries {
		for labels, sum := range sums {
			ch <- prometheus.MustNewConstMetric(m.lag, prometheus.GaugeValue, float64(sum.lag), labels[:]...)
			ch <- prometheus.MustNewConstMetric(m.locked, prometheus.GaugeValue, float64(sum.locked), labels[:]...)
		}
	}
}

// sums adds up the progress by group and topic. It omits the groups whose state is still loading.
func (m *collector) sums() map[[2]string]progress {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	ms, sums := m.c.machines.Load(), make(map[[2]string]progress)
	for i := range ms.Len() {
		all, _ := askMachine(ctx, ms, i, func(c *core) (all []progress, _ uint64) {
			for _, group := range c.groupIDs() {
				all = append(all, m.c.progress(c, group)...)
			}
			return all, 0
		})
		for _, p := range all {
			labels := [2]string{strings.ToValidUTF8(p.group, "\uFFFD"), p.part.Topic.Name}
			sums[labels] = progress{lag: sums[labels].lag + max(0, p.lag), locked: sums[labels].locked + p.locked}
		}
	}
	return sums
}
