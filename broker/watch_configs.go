// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/broker/internal/clientmetrics"
	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/quota"
)

// configWatchers are the callbacks of the components that cache broker configs.
type configWatchers struct {
	mu    sync.Mutex // serializes the calls, so that the last one has the newest configs
	apply []func(*conf.Defaults)
}

// watchConfigs runs the callback with the broker's configs immediately, and again after each change, before the change
// is acknowledged. b.topics must already be open. The callback should only store the values that it needs, because
// other config changes wait until it returns.
func (b *Broker) watchConfigs(apply func(*conf.Defaults)) {
	b.watchers.mu.Lock()
	defer b.watchers.mu.Unlock()
	b.watchers.apply = append(b.watchers.apply, apply)
	apply(b.topics.Configs.Defaults())
}

func (b *Broker) configsChanged() {
	b.watchers.mu.Lock()
	defer b.watchers.mu.Unlock()
	for _, apply := range b.watchers.apply {
		apply(b.topics.Configs.Defaults())
	}
}

// startQuotas keeps the quotas up to date with the metadata and the broker's configs.
func (b *Broker) startQuotas() {
	b.watchConfigs(func(d *conf.Defaults) { b.quotas.Configure(quotaConfig(d)) })
	b.meta.Watch(b.quotas.Follow)
	b.metrics.collectors = append(b.metrics.collectors, b.quotas.Collector())
}

func quotaConfig(d *conf.Defaults) quota.Config {
	seconds := func(n int64) time.Duration { return time.Duration(min(n, math.MaxInt32)) * time.Second }
	window := d.Int("quota.window.size.seconds")
	cfg := quota.Config{
		Window:        seconds(window),
		Burst:         seconds(window * max(d.Int("quota.window.num")-1, 1)), // the last window is incomplete
		MutationBurst: seconds(d.Int("controller.quota.window.size.seconds") * d.Int("controller.quota.window.num")),
	}
	if rate := d.Int("max.connection.creation.rate"); rate < math.MaxInt32 {
		cfg.ConnectionRate = max(float64(rate), 1/float64(window)) // as in Kafka, 0 allows one connection per window
	}
	return cfg
}

// startTelemetry creates the receiver of client metrics, and keeps its subscriptions up to date with the metadata.
func (b *Broker) startTelemetry() {
	b.telemetry = clientmetrics.NewReceiver(int(b.topics.Configs.Defaults().Int("telemetry.max.bytes")))
	b.metrics.collectors = append(b.metrics.collectors, b.telemetry)
	b.meta.Watch(func(m *meta.Image, records []meta.Record) {
		if records != nil && !slices.ContainsFunc(records, isSubscription) {
			return
		}
		var all []clientmetrics.Subscription
		for c := range m.ClientMetrics.All() {
			all = append(all, conf.ForSubscription(c.Set))
		}
		b.telemetry.Subscribe(all)
	})
}

func isSubscription(r meta.Record) bool {
	c, ok := r.(meta.Configs)
	return ok && c.Scope == meta.ScopeClientMetrics
}
