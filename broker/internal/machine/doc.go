// SPDX-License-Identifier: Apache-2.0

// Package machine runs the state machines behind the partitions of an internal topic: groups, transactions.
//
// A [Core] is pure: events and the time go in, effects come out. Its state is what its records in the log say. A [Machine]
// is the goroutine around one core. It replays the log, steps the core for each request, appends its records and holds a
// reply back until the records that it depends on are in the log. If an append fails, the state is ahead of the log:
// it is dropped and replayed. In a cluster a machine has a core only while its broker leads the partition.
package machine
