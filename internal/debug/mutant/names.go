// SPDX-License-Identifier: Apache-2.0

package mutant

// The deliberate bugs that specific tests must catch (see "make mutants"). Each comment describes the wrong behaviour.
// "seglog" is the broker's segmented log, and a "writer" is a task that writes to a repartition topic.
const (
	SkipFsync             Name = "skip-fsync"              // seglog acknowledges a flush without syncing the file
	CompactionDropsNewest Name = "compaction-drops-newest" // seglog keeps the older records of a key instead of its latest

	ForgetFifthBatch Name = "forget-fifth-batch" // seglog remembers four batches of an idempotent producer instead of five

	AckBeforeAppend          Name = "ack-before-append"           // the broker acknowledges a batch before it is in the log
	HighWatermarkBeforeFlush Name = "high-watermark-before-flush" // the broker exposes a batch before the flush policy has acknowledged it
	OffsetReuse              Name = "offset-reuse"                // the broker reuses the offsets of lost records within one leader epoch

	ForgetAborted        Name = "forget-aborted"         // seglog reports no aborted transactions
	ReadOpenTransactions Name = "read-open-transactions" // the last stable offset passes open transactions
	ReuseProducerEpoch   Name = "reuse-producer-epoch"   // the new owner of a transactional id gets its predecessor's epoch
	MarkerBeforeState    Name = "marker-before-state"    // markers are written before the transaction's outcome is in the log

	SendBeforeCommit       Name = "send-before-commit"         // a producer sends records of the next transaction while one is ending
	CommitWhatWasGivenAway Name = "commit-what-was-given-away" // a transaction is committed without the offsets of revoked partitions

	TieToTheStream     Name = "tie-to-the-stream"     // on equal timestamps, a stream is processed before a table
	WatermarkAhead     Name = "watermark-ahead"       // a watermark takes effect before the records that precede it are read
	IdleWithABacklog   Name = "idle-with-a-backlog"   // a writer with unprocessed input does not hold back the watermark
	IdleWithResultsDue Name = "idle-with-results-due" // a writer with unsent results does not hold back the watermark

	TruncateToHighWatermark Name = "truncate-to-high-watermark" // a follower whose log diverges truncates it at its own high watermark
	LeaderOutsideISR        Name = "leader-outside-isr"         // the controller elects any replica that is alive
	ISRWithoutController    Name = "isr-without-controller"     // a leader shrinks the in-sync set before the controller agrees

	GroupAnswerBeforeAppend Name = "group-answer-before-append" // the group coordinator responds before its records are in the log
	GroupEmptyWhileLoading  Name = "group-empty-while-loading"  // the group coordinator responds before it has replayed its log
)
