// SPDX-License-Identifier: Apache-2.0

// Package clientmetrics asks clients for their metrics and keeps the latest values for Prometheus (KIP-714).
//
// An administrator's [Subscription] defines which clients send which metrics, and how often. A client asks the
// [Receiver] which metrics to send, and pushes them in OpenTelemetry's format. Gauges and sums are kept; histograms,
// which Kafka's clients don't send, are skipped. Nothing is stored on disk.
package clientmetrics
