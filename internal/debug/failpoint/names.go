// SPDX-License-Identifier: Apache-2.0

package failpoint

// The places where a process may be made to die.
const (
	AfterAppend    Name = "after-append"    // seglog: a batch is written, nobody knows of it yet
	BeforeFsync    Name = "before-fsync"    // seglog: a segment is about to be synced
	SegmentRoll    Name = "segment-roll"    // seglog: a new segment's file is there, not yet in the list
	IndexWrite     Name = "index-write"     // seglog: the index files of a segment are about to be written
	SnapshotRename Name = "snapshot-rename" // seglog: a producer snapshot is written under its temporary name
	CompactionSwap Name = "compaction-swap" // seglog: a compacted segment is to take the place of others, after each step
	OffsetsCommit  Name = "offsets-commit"  // broker: a group's records are in the log, nobody knows of it yet

	TxnOpened     Name = "txn-opened"      // broker: that a transaction is open, or has one partition more, is in the log
	TxnFirstBatch Name = "txn-first-batch" // broker: a transaction's first batch in a partition is in the log
	TxnOffsets    Name = "txn-offsets"     // broker: a transaction's offsets are in the log of groups
	TxnPrepared   Name = "txn-prepared"    // broker: how a transaction ends is in the log, no marker is
	TxnMarker     Name = "txn-marker"      // broker: one more marker of a transaction is in the log
	TxnCompleted  Name = "txn-completed"   // broker: that a transaction has all its markers is in the log
	TxnAnswer     Name = "txn-answer"      // broker: the end of a transaction is about to be answered
)
