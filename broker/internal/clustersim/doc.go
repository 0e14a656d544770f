// SPDX-License-Identifier: Apache-2.0

// Package clustersim has only tests: a deterministic simulation of a cluster's state machines, driven by one seeded
// event queue.
//
// The quorum, the controller and the leader and follower rules are the real ones, and the metadata is stored on
// simulated disks that lose unsynced data. Partition logs, the network and the clocks are models. The invariants of
// Kafka's replication protocol are checked after each event. A failure prints its seed; SEED=n runs that seed first.
package clustersim
