// SPDX-License-Identifier: Apache-2.0

// Package taskstore keeps the state stores of one task on disk and in step with their changelog topics.
//
// A [Set] holds the stores of a task. Its owner, a starting task or a standby, takes these steps:
//
//	Open     opens the backing stores in the task's directory
//	Locate   checks each store's header against its changelog, and finds the offset to restore from
//	Restore  reads the changelogs to their ends
//	Flush    makes committed writes durable, so that a crash leaves less to restore
//	Close    closes the stores
//
// The changelog is the source of truth, and the backing store is a local database with its rows. A backing store that
// merely lags is caught up. One that contradicts its changelog causes a [RebuildError]: the owner moves the task's
// directory away and starts again.
//
// The package also defines the layout of the data directory ([Dir]), and the header that ends each commit in a
// changelog ([CommitHeader]).
package taskstore
