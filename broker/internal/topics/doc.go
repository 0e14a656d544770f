// SPDX-License-Identifier: Apache-2.0

// Package topics manages a broker's topics, their partitions and their configs.
//
// The [Registry] finds topics by name or id, and changes them. Each change is a record of package meta, and takes
// effect once the record is applied. [Configs] does the same for the configs of the broker, of topics and of groups.
//
// A [Partition] is one partition in one leader epoch: this broker's log of it, and the high watermark, which follows
// the flush policy and the in-sync followers. Produce requests append to it. Fetches and producers with acks=all use a
// [Waiter] to wait for its high watermark.
//
// A single broker creates directories before their records, and leads all partitions. In a cluster each broker knows
// all topics, but has logs only for its replicas, and follows the controller's records (roles.go). It copies damaged
// replicas again (repair.go).
//
// Lock order: Registry.changes or Registry.roles, then Registry.mu. Partition.writing, then Partition.mu, both
// without Registry.mu.
package topics
