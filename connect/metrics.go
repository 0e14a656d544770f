// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"maps"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics collects the Prometheus metrics of a worker and its tasks.
type metrics struct {
	worker atomic.Pointer[Worker] // nil until the worker starts

	workers, state, records, rejected, filtered, commits, restarts, lag *prometheus.Desc
}

func newMetrics(name string) *metrics {
	group := prometheus.Labels{"group": name}
	ofTask := func(name, help string, more ...string) *prometheus.Desc {
		return prometheus.NewDesc("millrace_connect_"+name, help, append([]string{"connector", "task"}, more...), group)
	}
	return &metrics{
		workers:  prometheus.NewDesc("millrace_connect_workers", "Members of the group; 0 while this worker is not a member.", nil, group),
		state:    ofTask("task_state", "1 for the state of each task of this worker.", "state"),
		records:  ofTask("records_total", "Records that were committed: into topics by a source, into its target by a sink."),
		rejected: ofTask("rejected_records_total", "Bad records that were tolerated."),
		filtered: ofTask("filtered_records_total", "Records that a transform has dropped."),
		commits:  ofTask("commits_total", "Commits of a source, flushes of a sink."),
		restarts: ofTask("task_restarts_total", "Restarts of the task after failures."),
		lag:      ofTask("sink_lag_records", "A sink's lag behind the end of its partitions, in offsets, at its last fetch."),
	}
}

// Describe implements [prometheus.Collector].
func (m *metrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.workers, m.state, m.records, m.rejected, m.filtered, m.commits, m.restarts, m.lag} {
		ch <- d
	}
}

// Collect implements [prometheus.Collector].
func (m *metrics) Collect(ch chan<- prometheus.Metric) {
	w := m.worker.Load()
	if w == nil {
		return
	}
	w.mu.Lock()
	workers, runners := len(w.share.Workers), slices.Collect(maps.Values(w.runners))
	w.mu.Unlock()
	ch <- prometheus.MustNewConstMetric(m.workers, prometheus.GaugeValue, float64(workers))
	for _, r := range runners {
		s := r.current()
		send := func(d *prometheus.Desc, kind prometheus.ValueType, n int64, more ...string) {
			ch <- prometheus.MustNewConstMetric(d, kind, float64(n), append([]string{s.Connector, strconv.Itoa(s.ID)}, more...)...)
		}
		send(m.state, prometheus.GaugeValue, 1, string(s.State))
		send(m.records, prometheus.CounterValue, s.Records)
		send(m.rejected, prometheus.CounterValue, s.Rejected)
		send(m.filtered, prometheus.CounterValue, r.filtered.Load())
		send(m.commits, prometheus.CounterValue, r.commits.Load())
		send(m.restarts, prometheus.CounterValue, s.Restarts)
		if r.def.plugin.Kind() == KindSink {
			send(m.lag, prometheus.GaugeValue, r.lag.Load())
		}
	}
}
