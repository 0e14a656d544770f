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

// configFollowers are the parts of the broker that keep values of its configs.
type configFollowers struct {
	mu    sync.Mutex // orders the calls, so that the last one has the newest configs
	apply []func(*conf.Defaults)
}

// followConfigs calls apply with the broker's configs at once, and after each change before that is
// acknowledged. The topics must be open. apply stores the values that it needs, and other changes wait for it.
func (b *Broker) followConfigs(apply func(*conf.Defaults)) {
	b.followers.mu.Lock()
	defer b.followers.mu.Unlock()
	b.followers.apply = append(b.followers.apply, apply)
	apply(b.topics.Defaults())
}

func (b *Broker) configsChanged() {
	b.followers.mu.Lock()
	defer b.followers.mu.Unlock()
	for _, apply := range b.followers.apply {
		apply(b.topics.Defaults())
	}
}

// startQuotas has the quotas follow the metadata and the broker's configs.
func (b *Broker) startQuotas() {
	b.followConfigs(func(d *conf.Defaults) { b.quotas.Configure(quotaConfig(d)) })
	b.meta.Watch(b.quotas.Follow)
	b.counts.more = append(b.counts.more, b.quotas.Collector())
}

func quotaConfig(d *conf.Defaults) quota.Config {
	seconds := func(n int64) time.Duration { return time.Duration(min(n, math.MaxInt32)) * time.Second }
	window := d.Int("quota.window.size.seconds")
	cfg := quota.Config{
		Window:        seconds(window),
		Burst:         seconds(window * max(d.Int("quota.window.num")-1, 1)), // the last one is under way
		MutationBurst: seconds(d.Int("controller.quota.window.size.seconds") * d.Int("controller.quota.window.num")),
	}
	if rate := d.Int("max.connection.creation.rate"); rate < math.MaxInt32 {
		cfg.ConnectionRate = max(float64(rate), 1/float64(window)) // 0 lets one through per window, as in Kafka
	}
	return cfg
}

// startTelemetry makes the receiver, and has it follow the subscriptions in the metadata.
func (b *Broker) startTelemetry() {
	b.telemetry = clientmetrics.NewReceiver(int(b.topics.Defaults().Int("telemetry.max.bytes")))
	b.counts.more = append(b.counts.more, b.telemetry)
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
