// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	maxSeries   = 1000 // limit on Prometheus series; further accounts share the labels "*"
	maxLabel    = 200  // limit on a label value, in bytes
	seriesLife  = 15 * time.Minute
	logInterval = time.Minute // per series
)

// throttled counts and logs how often each account is throttled. An account is the token bucket of the clients that
// share a quota.
type throttled struct {
	log *slog.Logger

	mu     sync.Mutex
	series map[labels]series
	swept  time.Time
}

// labels are the values of labelNames.
type labels [4]string

var labelNames = labels{"quota", "user", "client_id", "ip"}

type series struct {
	count, seconds float64
	last, logged   time.Time
}

func label(s string) string { return strings.ToValidUTF8(s[:min(len(s), maxLabel)], "?") }

// note records that an account with the given rate is throttled for d.
func (t *throttled) note(now time.Time, id accountID, rate float64, d time.Duration) {
	l := labels{kindNames[id.kind], label(id.user), label(id.clientID), label(id.ip)}
	if !t.count(now, l, d) {
		return
	}
	var attrs []any
	for i, value := range l {
		if value != "" {
			attrs = append(attrs, labelNames[i], value)
		}
	}
	t.log.Warn("throttled by a quota", append(attrs, "limit", rate, "throttle", d)...)
}

// count updates the series of l and reports whether a log line is due.
func (t *throttled) count(now time.Time, l labels, d time.Duration) (log bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweep(now)
	if _, ok := t.series[l]; !ok && len(t.series) >= maxSeries {
		l = labels{l[0], "*", "*", "*"}
	}
	s := t.series[l]
	s.count, s.seconds, s.last = s.count+1, s.seconds+d.Seconds(), now
	if log = now.Sub(s.logged) >= logInterval; log {
		s.logged = now
	}
	t.series[l] = s
	return log
}

func (t *throttled) sweep(now time.Time) {
	if now.Sub(t.swept) >= sweepInterval {
		t.swept = now
		maps.DeleteFunc(t.series, func(_ labels, s series) bool { return now.Sub(s.last) >= seriesLife })
	}
}

func (t *throttled) snapshot(now time.Time) map[labels]series {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweep(now)
	return maps.Clone(t.series)
}

type collector struct {
	m                              *Manager
	count, seconds, accounts, held *prometheus.Desc
}

// Collector returns the metrics of quotas.
func (m *Manager) Collector() prometheus.Collector {
	d := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("millrace_broker_quota_"+name, help, labels, nil)
	}
	return &collector{
		m:        m,
		count:    d("throttled_total", "Requests and connections that were throttled.", labelNames[:]...),
		seconds:  d("throttle_seconds_total", "Sum of the throttle times.", labelNames[:]...),
		accounts: d("buckets", "Token buckets that are in use."),
		held:     d("held_requests", "Requests that wait for a quota."),
	}
}

// Describe implements [prometheus.Collector].
func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.count, c.seconds, c.accounts, c.held} {
		out <- d
	}
}

// Collect implements [prometheus.Collector].
func (c *collector) Collect(out chan<- prometheus.Metric) {
	now := time.Now()
	for l, s := range c.m.throttled.snapshot(now) {
		out <- prometheus.MustNewConstMetric(c.count, prometheus.CounterValue, s.count, l[:]...)
		out <- prometheus.MustNewConstMetric(c.seconds, prometheus.CounterValue, s.seconds, l[:]...)
	}
	accounts, held := c.m.inUse(now)
	out <- prometheus.MustNewConstMetric(c.accounts, prometheus.GaugeValue, float64(accounts))
	out <- prometheus.MustNewConstMetric(c.held, prometheus.GaugeValue, float64(held))
}
