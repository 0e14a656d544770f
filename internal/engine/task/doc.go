// SPDX-License-Identifier: Apache-2.0

// Package task runs the nodes of a sub-topology over one partition, with their stores.
//
// A [Task] is a core: records, answers of brokers and the time of day come in as arguments, and
// results go to the [Outputs] that its owner gives. It starts no goroutine, reads no clock, and does no
// I/O but that of its stores and buffers. So the engine, a simulation and the test driver run the same code.
//
// Its owner is a worker of package runtime, which calls, on one goroutine:
//
//	New        with the stores, restored, and the committed offsets
//	Offer      with each fetched batch, when the last one of its topic is processed
//	Observe    with the watermarks of its hops, while it Waits or Listens
//	Run        to process records, the oldest of all inputs first
//	Continue   in place of Run, while the task is Unfinished
//	Punctuate  when the time that NextWall returns has come
//	Collect    when a job of its Pool has run
//	Seal       at a commit: the changes since the last one, for the changelogs
//	Commit     with the same changes, once the offsets are committed
//
// Where to look:
//
//	task.go       the task, how it is built and committed
//	inputs.go     which input comes next, and when the task waits for one
//	hop.go        an input that restores the order of time; pick_hops.go merges those, stamps.go writes them
//	watermarks.go the event time of each step
//	timers.go     results that fall due between records; turns.go has what stages that run ahead need
//	pauses.go     what waits for a pause of the input
//	ahead.go      records with a date that is far ahead
//	record.go     a record's way through its source
//	env.go        what nodes may ask of their task
//	punctuate.go  timers
//	portions.go   commits between the results of one record
//	policy.go     failures: retries, skips and dead letters
//	calls.go      concurrent steps: which calls run when
//	lines.go      the order of records and time behind such steps
//	times.go      what is committed beside the offsets
package task
