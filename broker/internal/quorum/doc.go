// SPDX-License-Identifier: Apache-2.0

// Package quorum replicates the metadata of a cluster by Raft, and runs the controller on Raft's leader.
//
// A [Node] is one broker's part. It is a core: messages, ticks and the time go in, messages and images come out, and
// it reaches its [Disk] through the injected file system. The same inputs give the same outputs, because it draws
// election timeouts from its own source of randomness and lets Raft count ticks only as the leader.
//
// The leader has one entry under way at a time. It decides on the image after all earlier entries, so an entry that
// is committed always applies.
//
// Raft's members follow the registered brokers: each is a learner, and the largest odd number of them up to five
// votes. The id of a member is the random id of its data directory, so a broker that has lost its disk comes back as
// another member and can't vote twice.
package quorum
