// SPDX-License-Identifier: Apache-2.0

// Package perf measures a cluster's produce throughput, consume throughput and latency. A rate-limited load is an open
// loop: each record has a scheduled send time, and its latency counts from that time, so a broker cannot hide a stall
// by slowing the load down.
package perf
