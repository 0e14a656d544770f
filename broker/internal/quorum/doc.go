// SPDX-License-Identifier: Apache-2.0

// Package quorum replicates the metadata of a cluster with Raft, and runs the controller on the Raft leader.
//
// A [Node] is one broker's state machine. It takes messages, ticks and the time, and returns messages and new versions
// of the metadata (images). It writes to its [Disk] through an injected file system. A node is deterministic: it draws
// election timeouts from an injected random source. The Raft library's own random election timer never runs, because
// only the leader ticks the library.
//
// The leader has one entry in flight at a time. It bases each entry on the image that results from all earlier entries,
// so a committed entry is always valid.
//
// Raft's membership follows the registered brokers: each joins as a learner, which does not vote. The number of voters
// is the largest odd number that the brokers allow, up to five. A member's id is the random id of its data directory,
// so a broker that has lost its disk returns as a different member and cannot vote twice.
package quorum
