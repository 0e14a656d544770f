// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"fmt"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/registry/internal/store"
)

// metrics collects the metrics listed in docs/guide/registry.md. None of them has a label for the subject.
type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	all      []prometheus.Collector
}

// newMetrics creates the metrics, and registers them unless registerer is nil.
func newMetrics(s *store.Store, registerer prometheus.Registerer) (*metrics, error) {
	const prefix = "millrace_registry_"
	counter := func(name, help string, value func() int64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: prefix + name, Help: help}, func() float64 { return float64(value()) })
	}
	gauge := func(name, help string, value func() int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: prefix + name, Help: help}, func() float64 { return float64(value()) })
	}
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{Name: prefix + "requests_total", Help: "Requests answered."}, []string{"route", "status"}),
		seconds:  prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: prefix + "request_seconds", Help: "Request duration."}, []string{"route"}),
	}
	m.all = []prometheus.Collector{
		m.requests, m.seconds,
		counter("changes_total", "Changes that this registry has written.", s.Written.Load),
		counter("change_retries_total", "Retries of writes.", s.Retried.Load),
		counter("skipped_records_total", "Records of the topic that could not be applied.", s.Skipped.Load),
		gauge("subjects", "Subjects, including soft-deleted ones.", func() int { n, _ := s.Size(); return n }),
		gauge("versions", "Versions of all subjects, including soft-deleted ones.", func() int { _, n := s.Size(); return n }),
		gauge("topic_readable", "1 if the last read of the topic succeeded, else 0.", func() int {
			if s.Behind() != nil {
				return 0
			}
			return 1
		}),
	}
	if registerer != nil {
		if err := registerer.Register(m); err != nil {
			return nil, fmt.Errorf("register the metrics: %w", err)
		}
	}
	return m, nil
}

func (m *metrics) count(route string, status int, took time.Duration) {
	m.requests.WithLabelValues(route, strconv.Itoa(status)).Inc()
	m.seconds.WithLabelValues(route).Observe(took.Seconds())
}

func (m *metrics) Describe(to chan<- *prometheus.Desc) {
	for _, c := range m.all {
		c.Describe(to)
	}
}

func (m *metrics) Collect(to chan<- prometheus.Metric) {
	for _, c := range m.all {
		c.Collect(to)
	}
}
