// SPDX-License-Identifier: Apache-2.0

// Package machine runs the state machines behind the partitions of an internal topic, such as the group and transaction
// coordinators.
//
// A [Core] is a pure state machine: it takes events and the time, and returns effects. Its state can be rebuilt from
// its records in the log. A [Machine] is the goroutine that drives one core. It replays the log, passes each request to
// the core as an event, appends the core's records, and holds each reply back until the records that it depends on are
// in the log. If an append fails, the state is ahead of the log, so the machine drops it and replays the log. In a
// cluster, a machine has a core only while its broker leads the partition.
package machine
