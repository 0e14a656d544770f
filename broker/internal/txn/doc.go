// SPDX-License-Identifier: Apache-2.0

// Package txn is the transaction coordinator. It tracks which producer owns each transactional id, and drives each
// transaction to its commit or abort.
//
// The state of an id is a record of __transaction_state, in Kafka's format. A [Coordinator] has one state machine (a
// core) for each partition of that topic, driven by package machine.
//
//	        first partition        EndTxn, or its time is up     all partitions have their marker
//	Empty ----------------> Ongoing ------------------> Prepare… ------------------> Complete…
//	                           ^                                                        |
//	                           +--------------------------------------------------------+
//
// A commit is atomic across a power failure. The transaction's data is synced to disk before the PrepareCommit record
// is written, and that record is synced before any client learns of the commit. The record holds the end offset of each
// partition, so a lost marker can be written again without ending a later transaction by mistake. The markers
// themselves are not synced until the same id commits again. Until then, the id's state record lists the partitions
// that hold these markers, so that a restart can write them again.
//
// At startup, an open transaction whose state record was lost is aborted, so no transaction stays open forever.
//
// Requests that arrive while a transaction is ending wait for it. Kafka instead returns CONCURRENT_TRANSACTIONS, after
// which clients back off and retry.
package txn
