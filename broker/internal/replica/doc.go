// SPDX-License-Identifier: Apache-2.0

// Package replica keeps a broker's replicas in a cluster up to date. It is the shell around the rules of package isr.
//
// A [Manager] has one fetcher for each broker that leads a partition which this one follows. A fetcher sends Kafka's
// Fetch requests in an incremental session, and appends, truncates or resets logs as the answers say. The manager also
// reports to the controller what the leaders among the replicas propose.
package replica
