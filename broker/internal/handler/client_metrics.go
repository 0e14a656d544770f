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

// The requests with which clients push their metrics (KIP-714): see package clientmetrics. As in Kafka, they need no
// permission.

// getTelemetrySubscriptions is GetTelemetrySubscriptions (71), version 0.
func (h *clientAPI) getTelemetrySubscriptions(_ context.Context, r *request) kmsg.Response {
	return h.telemetry.Ask(time.Now(), r.telemetryClient(), r.Request.(*kmsg.GetTelemetrySubscriptionsRequest))
}

// pushTelemetry is PushTelemetry (72), version 0.
func (h *clientAPI) pushTelemetry(_ context.Context, r *request) kmsg.Response {
	err := h.telemetry.Push(time.Now(), r.telemetryClient(), r.Request.(*kmsg.PushTelemetryRequest))
	if errors.Is(err, kerr.TelemetryTooLarge) || errors.Is(err, kerr.InvalidRecord) {
		h.log.Warn("the metrics of a client are rejected", "client_id", fmt.Sprintf("%.100s", r.clientID), "addr", r.conn.Addr, "err", err)
	}
	return &kmsg.PushTelemetryResponse{ErrorCode: codeOf(err)}
}

func (r *request) telemetryClient() clientmetrics.Client {
	c := r.conn
	return clientmetrics.Client{
		Principal: c.Principal, ID: r.clientID, Software: c.Software, SoftwareVersion: c.SoftwareVersion,
		Address: c.Addr.String(), Port: c.Port(),
	}
}
