// SPDX-License-Identifier: Apache-2.0

// Package quorum replicates the metadata of a cluster with Raft, and runs the controller on the Raft leader.
//
// A [Node] is one broker's state machine: messages, ticks and the time go in, messages and metadata images come out,
// and it reaches its [Disk] through the injected file system. It is deterministic, because it draws election timeouts
// from its own random source and lets Raft count ticks only as the leader.
//
// The leader has one entry in flight at a time. It decides on the image that results from all earlier entries, so a
// committed entry always applies.
//
// Raft's membership follows the registered brokers: each joins as a learner, and the largest odd number of them, up to
// five, are voters. A member's id is the random id of its data directory, so a broker that has lost its disk returns as
// a different member and cannot vote twice.
package quorum
