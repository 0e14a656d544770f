// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/broker/internal/handler"
	"github.com/millrace/millrace/broker/internal/metrics"
)

// Limits on the number of Prometheus series in a scrape. Topics beyond maxTopicSeries share one set of counters. If
// there are more partitions than maxPartitionSeries, the gauges of logs are reported per topic only. See
// docs/reference/metrics.md.
const (
	maxTopicSeries     = 1000
	maxPartitionSeries = 2000
)

// brokerMetrics holds the counters that the broker's components update.
type brokerMetrics struct {
	topics             *metrics.Topics
	flushes            metrics.Histogram
	flushFailures      atomic.Uint64
	accepted, rejected atomic.Uint64 // connections

	maxPartitions int
	maxLags       int

	// collectors belong to components that keep their own metrics, such as the cleaner. They must be added before the
	// broker registers its metrics. They are called from many goroutines and must not block.
	collectors []prometheus.Collector
}

func newBrokerMetrics() *brokerMetrics {
	return &brokerMetrics{topics: metrics.NewTopics(maxTopicSeries), maxPartitions: maxPartitionSeries, maxLags: maxLagSeries}
}

// flushed counts one fsync of a log.
func (m *brokerMetrics) flushed(took time.Duration, err error) {
	if err != nil {
		m.flushFailures.Add(1)
		return
	}
	m.flushes.Observe(took)
}

func (b *Broker) registerMetrics() error {
	if b.cfg.Metrics == nil {
		return nil
	}
	c := newCollector(b)
	if err := b.cfg.Metrics.Register(c); err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	b.registered = c
	return nil
}

func (b *Broker) unregisterMetrics() {
	if b.registered != nil {
		b.cfg.Metrics.Unregister(b.registered)
	}
}

// errClosing is the result of Health during and after Close.
var errClosing = errors.New("broker is closed")

// Health returns nil while the broker is serving and every log accepts appends and has no known damage. A log whose
// disk has failed accepts no appends until the broker is reopened. A member of a cluster does not serve while it cannot
// reach the controller.
func (b *Broker) Health() error {
	if b.closing.Load() {
		return errClosing
	}
	if c := b.cluster; c != nil && c.Isolated() {
		return cmp.Or(c.Err(), handler.ErrIsolated)
	}
	offline, first := 0, error(nil)
	for p := range b.topics.Partitions() {
		if err := cmp.Or(p.Failure(), p.Damage()); err != nil {
			if offline++; first == nil {
				first = fmt.Errorf("%s-%d: %w", p.Topic.Name, p.Index, err)
			}
		}
	}
	if offline > 0 {
		return fmt.Errorf("%d partitions are offline or damaged: %w", offline, first)
	}
	return nil
}
