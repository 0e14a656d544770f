// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/topics"
)

// Limits for client metrics subscriptions. Each push is matched against all subscriptions.
const (
	maxSubscriptions    = 1000
	maxSubscriptionName = 255 // bytes
)

// changeSubscription changes the configs of a subscription. A subscription exists as long as it has a config.
func (h *configAPI) changeSubscription(ctx context.Context, name string, change topics.ConfigChange, validateOnly bool) error {
	switch {
	case name == "":
		return invalidRequest("Subscription name can't be empty")
	case len(name) > maxSubscriptionName:
		return invalidRequest("Subscription name can't be longer than %d bytes", maxSubscriptionName)
	}
	return h.meta.Change(ctx, func(m *meta.Image) ([]meta.Record, error) {
		old, exists := m.ClientMetrics.Get(name)
		set, err := change(old.Set)
		if len(set) > 0 && !exists && m.ClientMetrics.Len() >= maxSubscriptions {
			err = invalidRequest("There are %d subscriptions already", maxSubscriptions)
		}
		if err != nil || validateOnly {
			return nil, err
		}
		h.log.Info("changing a client metrics subscription", "name", name, "configs", set)
		return []meta.Record{meta.Configs{Scope: meta.ScopeClientMetrics, Name: name, Set: set}}, nil
	})
}
