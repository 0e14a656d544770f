// SPDX-License-Identifier: Apache-2.0

// Package share hands out the records of topics to the members of share groups (KIP-932) and keeps track of their
// acknowledgements. The members themselves and their assignments are in package group.
//
// It has three layers:
//
//   - A window is one share partition: the records of a topic's partition that one group has in flight. It holds runs
//     of records in equal state, so its work is per batch, not per record.
//   - A core has the windows of the groups of one partition of __share_group_state, their timers and their records. It
//     runs in a machine of package machine. Neither a window nor a core has a clock, a goroutine or I/O.
//   - The [Coordinator] has the share sessions, reads the logs, parks fetches and writes dead letters (KIP-1191).
//
// An acknowledgement is answered once it is in the log. Locks are not stored, as in Kafka: after a restart their
// records are available, and the interrupted delivery does not count. docs/reference/share-state.md has the format.
package share
