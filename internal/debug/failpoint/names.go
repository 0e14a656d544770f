// SPDX-License-Identifier: Apache-2.0

package failpoint

// The failpoints: places at which a test can kill the process. Each comment gives the state at that place. "seglog" is
// the broker's segmented log.
const (
	AfterAppend    Name = "after-append"    // seglog: a batch is written but not yet visible
	BeforeFsync    Name = "before-fsync"    // seglog: a segment is about to be synced
	SegmentRoll    Name = "segment-roll"    // seglog: a new segment's file exists, but is not yet in the list
	IndexWrite     Name = "index-write"     // seglog: the index files of a segment are about to be written
	SnapshotRename Name = "snapshot-rename" // seglog: a producer snapshot is written under its temporary name
	CompactionSwap Name = "compaction-swap" // seglog: after each step of replacing segments by a compacted one
	OffsetsCommit  Name = "offsets-commit"  // broker: a group's records are in the log but not yet acknowledged

	TxnOpened     Name = "txn-opened"      // broker: the log records that a transaction is open, or has another partition
	TxnFirstBatch Name = "txn-first-batch" // broker: a transaction's first batch in a partition is in the log
	TxnOffsets    Name = "txn-offsets"     // broker: a transaction's offsets are in the groups' log
	TxnPrepared   Name = "txn-prepared"    // broker: the log has the outcome of a transaction, but no marker yet
	TxnMarker     Name = "txn-marker"      // broker: one more marker of a transaction is in the log
	TxnCompleted  Name = "txn-completed"   // broker: the log records that all markers of a transaction are written
	TxnAnswer     Name = "txn-answer"      // broker: the response to EndTxn is about to be sent
)
