// SPDX-License-Identifier: Apache-2.0

// Package metrics holds the broker's atomic counters and histograms. They cost a few nanoseconds per request or batch
// and nothing per record, and they do not allocate once a topic or request key is set up. A scrape reads them as
// Prometheus metrics, so the request path does no extra work for scrapes.
//
// docs/reference/metrics.md lists the names, units and labels. Package broker adds the gauges and assembles the
// metrics.
package metrics
