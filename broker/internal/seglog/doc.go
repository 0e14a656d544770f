// SPDX-License-Identifier: Apache-2.0

// Package seglog is one partition's log: record batches in Kafka's format v2, stored as clients sent them, in segment
// files with sparse indexes by offset and by time. It assigns offsets, checks the sequences of idempotent producers,
// and recovers from a crash at any moment ([FlushMode] says which batches survive). Old records are removed by age and
// size ([Log.Retain]) or by key ([Cleaner]). A follower copies its leader's batches ([Log.Replicate]), and removes
// batches that the leader lacks ([Log.Truncate]).
//
// The last segment is active and takes appends; the others are sealed. "The appender" is the goroutine that holds
// Log.mu.
//
// Lock order: Log.meta, Log.mu, a segment's locks, handle.mu, Handles.mu. The lock of [Recent] has no place in this
// order, because it is only taken with TryLock.
//
// The files and the rules of recovery are in docs/reference/log.md.
package seglog
