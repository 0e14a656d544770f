// SPDX-License-Identifier: Apache-2.0

// Package seglog is one partition's log: record batches of Kafka's format v2,
// stored as clients sent them, in segment files with sparse indexes by offset
// and by time. It assigns offsets, checks the sequences of idempotent producers,
// survives a crash at any moment, and says what survives (see [FlushMode]). Old
// records go by age and size ([Log.Retain]) or by key ([Cleaner]). A follower copies
// its leader's batches ([Log.Replicate]), and removes those that the leader lacks ([Log.Truncate]).
//
// Locks are taken in this order: Log.meta, Log.mu, those of a segment, that of a handle,
// that of Handles. That of [Recent] is only tried.
//
// The files and the rules of recovery are in docs/reference/log.md.
package seglog
