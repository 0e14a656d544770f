// SPDX-License-Identifier: Apache-2.0

// Package task runs the operators of one sub-topology on one partition, together with their state stores.
//
// A [Task] is a deterministic state machine. Records, broker responses and the wall-clock time come in as arguments,
// and results go to the [Outputs] that it is given. It starts no goroutine, reads no clock, and does no I/O except
// through its stores and buffers. The engine, simulations and the test driver therefore run the same code.
//
// The code that drives a task is its owner, usually a worker of package engine. On one goroutine, the owner calls:
//
//	New        with the restored stores and the committed offsets
//	Offer      with each fetched batch, once the previous batch of that topic is processed
//	Observe    with the watermarks of ordered inputs, while Waits or Listens reports true
//	Run        to process records, the oldest of all inputs first
//	Continue   in place of Run, while the task is Unfinished
//	Punctuate  when the time that NextWall returns has come
//	Collect    when a job of the Pool has run
//	Seal       at a commit, to freeze the changes since the previous commit for the changelogs
//	Commit     with the same changes, once the offsets are committed
//
// # Terms
//
//   - An ordered input (or ordered topic) is a repartition topic whose reader restores event-time order. See [plan.Hop]
//     and package order.
//   - The order key ([order.Key]) is the position of a record in the merge of all source partitions by event time. The
//     instant ([plan.Instant]) is the event time at that position.
//   - The seen time of a record is when the instance first knew that the record was on the broker. See [order.Bound].
//   - A stage is a group of a task's inputs that are merged together. A task has several stages only if its output
//     returns to it through ordered topics. A higher stage does not wait for a lower one. See [plan.Sub.StageOf].
//   - A concurrent operator calls user code on other goroutines. The level of a node is the number of concurrent
//     operators that a record may pass before it. An ordering queue connects each level to the next.
//   - A chunk is a bounded part of the results that one record makes due. The owner can commit between chunks.
//
// # Files
//
//	task.go               the task: construction and commit
//	inputs.go             offering batches, Run, and waiting for an empty input
//	pick.go               which input comes next; pick_ordered.go does the same with ordered inputs or timers
//	ordered_input.go      reading an ordered topic; stamps.go writes one
//	record.go             the path of a record through its sources
//	env.go                the services that a task offers to its operators
//	watermarks.go         the event time of each operator
//	timers.go             results that become due between records
//	punctuate.go          punctuations
//	sweeps.go             dropping old rows once a slower stage has passed them
//	pauses.go             work that waits for a pause in the input
//	future_timestamps.go  records whose timestamp is far ahead
//	chunks.go             commits between the results of one record
//	policy.go             failures: retries, skips and dead letters
//	calls.go              concurrent operators: which calls run when
//	ordering_queues.go    the order of records and time downstream of concurrent operators
//	prefetch.go           telling stores which keys come next
//	times.go              the metadata that is committed with the offsets
package task
