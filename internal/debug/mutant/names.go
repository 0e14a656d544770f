// SPDX-License-Identifier: Apache-2.0

package mutant

// The mistakes that named tests must catch: see "make mutants".
const (
	SkipFsync             Name = "skip-fsync"              // seglog answers a flush without syncing the file
	CompactionDropsNewest Name = "compaction-drops-newest" // seglog keeps the older records of a key instead of its latest

	ForgetFifthBatch Name = "forget-fifth-batch" // seglog remembers four batches of an idempotent producer instead of five

	AckBeforeAppend          Name = "ack-before-append"           // the broker acknowledges a batch before it is in the log
	HighWatermarkBeforeFlush Name = "high-watermark-before-flush" // the broker shows a batch before the flush policy has acknowledged it
	OffsetReuse              Name = "offset-reuse"                // the broker gives the offsets of lost records to others in the same leader epoch

	ForgetAborted        Name = "forget-aborted"         // seglog names no aborted transactions
	ReadOpenTransactions Name = "read-open-transactions" // the last stable offset passes open transactions
	ReuseProducerEpoch   Name = "reuse-producer-epoch"   // who takes over a transactional id gets the epoch of the one before
	MarkerBeforeState    Name = "marker-before-state"    // markers are written before it is in the log how the transaction ends

	SendBeforeCommit       Name = "send-before-commit"         // a lane sends records of the next transaction while one ends
	CommitWhatWasGivenAway Name = "commit-what-was-given-away" // a transaction is committed without the offsets of partitions that others have

	TieToTheStream     Name = "tie-to-the-stream"     // on equal times a task takes a stream before a table
	WatermarkAhead     Name = "watermark-ahead"       // a watermark holds before the records that it follows are read
	IdleWithABacklog   Name = "idle-with-a-backlog"   // a writer with unprocessed input holds nothing back
	IdleWithResultsDue Name = "idle-with-results-due" // nor does one with results that are due

	TruncateToHighWatermark Name = "truncate-to-high-watermark" // a follower whose log diverges cuts it at its own high watermark
	LeaderOutsideISR        Name = "leader-outside-isr"         // the controller elects any replica that is alive
	ISRWithoutController    Name = "isr-without-controller"     // a leader shrinks the in-sync set before the controller has

	GroupAnswerBeforeAppend Name = "group-answer-before-append" // the group coordinator answers before its records are in the log
	GroupEmptyWhileLoading  Name = "group-empty-while-loading"  // the group coordinator answers before it has replayed its log
)
