// SPDX-License-Identifier: Apache-2.0

// Package replica keeps a broker's replicas in a cluster up to date. It does the I/O for the rules of package isr.
//
// A [Manager] has one fetcher for each broker that leads a partition which this broker follows. A fetcher sends Kafka's
// Fetch requests in an incremental session, and appends to, truncates or resets logs according to the responses. The
// manager also reports the ISR proposals of this broker's leaders to the controller.
package replica
