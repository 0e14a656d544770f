// SPDX-License-Identifier: Apache-2.0

// Package share delivers the records of topics to the members of share groups (KIP-932) and tracks their
// acknowledgements. The members themselves and their assignments are in package group.
//
// It has three layers:
//
//   - A window is one share partition: the records of a topic partition that one group has in flight. It stores ranges
//     of records with equal state, so its cost is per batch, not per record.
//   - A core is the state machine for the groups of one partition of __share_group_state. It holds their windows and
//     timers and emits their records. Package machine drives it. Neither a window nor a core has a clock, a goroutine
//     or I/O.
//   - The [Coordinator] holds the share sessions, reads the logs, lets fetches wait for records, and writes dead
//     letters (KIP-1191).
//
// An acknowledgement is confirmed once it is in the log. A member holds a lock on each record that it has fetched. As
// in Kafka, locks are not stored: after a restart the locked records are available again, and the interrupted delivery
// does not count. docs/reference/share-state.md has the format.
package share
