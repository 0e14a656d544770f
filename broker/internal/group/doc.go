// SPDX-License-Identifier: Apache-2.0

// Package group is the group coordinator. It implements the classic group protocol (JoinGroup, SyncGroup, Heartbeat,
// LeaveGroup), the consumer protocol of KIP-848 (ConsumerGroupHeartbeat), the conversion of groups between the two, and
// committed offsets. It also manages streams groups and the members of share groups: see kind.go. All state is stored
// in __consumer_offsets, in Kafka's own format.
//
// As in Kafka, a "consumer group" is a group that uses the consumer protocol. Identifiers call such a group "modern".
//
// A core is the state machine for the groups of one partition of __consumer_offsets. It takes an event and the time,
// and returns records to append, replies and the next deadline. It has no goroutine, clock, randomness or I/O, and no
// effect depends on the order of a map, so a simulation can repeat a run from its seed. The [Coordinator] drives the
// cores. It has one goroutine per partition, which turns requests, timers and finished appends into events.
//
// Two rules keep clients from seeing state that is not in the log. First, a reply waits until the records behind the
// state that it reports are below the high watermark. This holds for read-only requests too. Second, after a failed
// append the partition's state is discarded and its log is replayed. All requests get COORDINATOR_LOAD_IN_PROGRESS
// until the replay has ended.
//
// Unlike Kafka, the coordinator resolves a consumer group's regular expressions and computes its target assignment
// immediately, as if group.consumer.assignment.interval.ms (KIP-1263) were 0.
package group
