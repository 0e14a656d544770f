// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/clientmetrics"
	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/topics"
)

// The metrics that clients push (KIP-714): see package clientmetrics. As in Kafka, a client needs no right for it.

// getTelemetrySubscriptions is GetTelemetrySubscriptions (71), version 0.
func (b *Broker) getTelemetrySubscriptions(_ context.Context, r *request) kmsg.Response {
	return b.telemetry.Ask(time.Now(), r.pusher(), r.Request.(*kmsg.GetTelemetrySubscriptionsRequest))
}

// pushTelemetry is PushTelemetry (72), version 0.
func (b *Broker) pushTelemetry(_ context.Context, r *request) kmsg.Response {
	err := b.telemetry.Push(time.Now(), r.pusher(), r.Request.(*kmsg.PushTelemetryRequest))
	if errors.Is(err, kerr.TelemetryTooLarge) || errors.Is(err, kerr.InvalidRecord) {
		b.log.Warn("the metrics of a client are refused", "client_id", fmt.Sprintf("%.100s", r.clientID), "addr", r.conn.Addr, "err", err)
	}
	return &kmsg.PushTelemetryResponse{ErrorCode: codeOf(err)}
}

func (r *request) pusher() clientmetrics.Client {
	c := r.conn
	return clientmetrics.Client{
		Principal: c.Principal, ID: r.clientID, Software: c.Software, SoftwareVersion: c.SoftwareVersion,
		Address: c.Addr.String(), Port: c.Port(),
	}
}

// announces reports whether ApiVersions lists a key. Without a subscription, clients are not to spend a
// request or a connection on asking for one.
func (b *Broker) announces(key kmsg.Key) bool {
	return key != kmsg.GetTelemetrySubscriptions && key != kmsg.PushTelemetry || b.telemetry.HasSubscriptions()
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

// Limits of subscriptions. Each push is matched against all of them.
const (
	maxSubscriptions    = 1000
	maxSubscriptionName = 255 // bytes
)

// changeSubscription changes the configs of a subscription, which exists while it has any.
func (b *Broker) changeSubscription(ctx context.Context, name string, change topics.ConfigChange, dry bool) error {
	switch {
	case name == "":
		return invalidRequest("Subscription name can't be empty")
	case len(name) > maxSubscriptionName:
		return invalidRequest("Subscription name can't be longer than %d bytes", maxSubscriptionName)
	}
	return b.meta.Change(ctx, func(m *meta.Image) ([]meta.Record, error) {
		old, exists := m.ClientMetrics.Get(name)
		set, err := change(old.Set)
		if len(set) > 0 && !exists && m.ClientMetrics.Len() >= maxSubscriptions {
			err = invalidRequest("There are %d subscriptions already", maxSubscriptions)
		}
		if err != nil || dry {
			return nil, err
		}
		b.log.Info("changing a subscription to the metrics of clients", "name", name, "configs", set)
		return []meta.Record{meta.Configs{Scope: meta.ScopeClientMetrics, Name: name, Set: set}}, nil
	})
}
