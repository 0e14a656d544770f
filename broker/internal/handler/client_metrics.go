// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/clientmetrics"
)

// The metrics that clients push (KIP-714): see package clientmetrics. As in Kafka, a client needs no right for it.

// getTelemetrySubscriptions is GetTelemetrySubscriptions (71), version 0.
func (h *clientAPI) getTelemetrySubscriptions(_ context.Context, r *request) kmsg.Response {
	return h.telemetry.Ask(time.Now(), r.pusher(), r.Request.(*kmsg.GetTelemetrySubscriptionsRequest))
}

// pushTelemetry is PushTelemetry (72), version 0.
func (h *clientAPI) pushTelemetry(_ context.Context, r *request) kmsg.Response {
	err := h.telemetry.Push(time.Now(), r.pusher(), r.Request.(*kmsg.PushTelemetryRequest))
	if errors.Is(err, kerr.TelemetryTooLarge) || errors.Is(err, kerr.InvalidRecord) {
		h.log.Warn("the metrics of a client are refused", "client_id", fmt.Sprintf("%.100s", r.clientID), "addr", r.conn.Addr, "err", err)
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
