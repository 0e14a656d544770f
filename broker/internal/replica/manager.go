// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/broker/internal/beat"
	"github.com/millrace/millrace/broker/internal/cluster"
	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/topics"
)

// Config configures a manager. All fields are required.
type Config struct {
	Topics    *topics.Registry
	Member    *cluster.Member
	Endpoints []meta.Endpoint
	Timeout   time.Duration // how long a response may take, on top of the fetch's maximum wait
	Logger    *slog.Logger
}

// A Manager runs a broker's fetchers and builds its reports to the controller. It is safe for concurrent use.
type Manager struct {
	// Inbound and Outbound limit the bytes of the replicas that are throttled and not in sync.
	Inbound, Outbound Throttle

	cfg   Config
	phase atomic.Uint32 // the lowest [control.Phase] to report

	copied, truncations, checks atomic.Uint64
}

// New returns a manager that does nothing before [Manager.Run].
func New(cfg Config) *Manager { return &Manager{cfg: cfg} }

// Configure applies the broker's configs.
func (m *Manager) Configure(d *conf.Defaults) {
	m.Inbound.SetRate(d.Int("follower.replication.throttled.rate"))
	m.Outbound.SetRate(d.Int("leader.replication.throttled.rate"))
}

// Enter reports to the controller that the broker is about to stop, or has stopped.
func (m *Manager) Enter(phase control.Phase) {
	m.phase.Store(uint32(phase))
	m.cfg.Topics.News.Signal()
}

// Run reports that the broker serves, and copies from leaders until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	fetchers := make(map[int32]*fetcher)
	for news := true; ; {
		report := m.cfg.Topics.Report(ctx, time.Now())
		report.Phase, report.Endpoints = max(report.Phase, control.Phase(m.phase.Load())), m.cfg.Endpoints
		m.cfg.Member.Report(ctx, report)
		if news {
			m.assign(ctx, &wg, fetchers)
		}
		select {
		case <-m.cfg.Topics.News.Wake:
			news = true
		case <-time.After(beat.Until(beat.Period)): // to look for followers that lag
			news = false
		case <-ctx.Done():
			return
		}
	}
}

// assign gives each fetcher the partitions of its leader, and starts and stops fetchers.
func (m *Manager) assign(ctx context.Context, wg *sync.WaitGroup, fetchers map[int32]*fetcher) {
	byLeader := make(map[int32][]*topics.Partition)
	for p := range m.cfg.Topics.Partitions() {
		if p.Follows() {
			byLeader[p.Leader] = append(byLeader[p.Leader], p)
		}
	}
	for leader, f := range fetchers {
		if byLeader[leader] == nil {
			f.stop()
			delete(fetchers, leader)
		}
	}
	for leader, parts := range byLeader {
		f := fetchers[leader]
		if f == nil {
			running, stop := context.WithCancel(ctx)
			f = newFetcher(m, leader, stop)
			fetchers[leader] = f
			wg.Go(func() { f.run(running) })
		}
		f.assign(parts)
	}
}

// Collectors returns the counters of replication.
func (m *Manager) Collectors() []prometheus.Collector {
	counter := func(name, help string, v *atomic.Uint64) prometheus.Collector {
		opts := prometheus.CounterOpts{Namespace: "millrace", Subsystem: "broker", Name: name, Help: help}
		return prometheus.NewCounterFunc(opts, func() float64 { return float64(v.Load()) })
	}
	return []prometheus.Collector{
		counter("replication_in_bytes_total", "Bytes of batches copied from leaders.", &m.copied),
		counter("replica_checks_total", "Replicas whose position was checked for a fetch from their leader. Idle ones are skipped.", &m.checks),
		counter("replica_truncations_total", "Replicas that were truncated or emptied to match their leader.", &m.truncations),
	}
}
