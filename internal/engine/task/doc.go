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
//	Follow     with the state of a run to an end, if the input is bounded
//	Seal       at a commit, to freeze the changes since the previous commit for the changelogs
//	Commit     with the same changes, once the offsets are committed
//
// # Terms
//
//   - Stream time is the highest timestamp that a task has processed. Partition time is the same for one input.
//   - A punctuation is a function that an operator has scheduled to run periodically.
//   - A watermark is a promise that no earlier record will come.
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
// # Parts
//
// A Task consists of parts that each own their state. connect.go shows which other parts each one uses. No part
// uses the Task itself. Operators reach the parts through env (env.go), which does.
//
//	Task            task.go             the calls of the owner; also build.go, run.go, commit.go and stepping.go
//	graph           graph.go            the built operators
//
//	Inputs          inputs.go           offered batches, and waiting for an empty input; input.go is one input
//	picker          pick.go             which input comes next
//	merge           merge.go            the same with ordered inputs (ordered_input.go) or timers
//	recordPath      record.go           the path of a record through its sources
//	keyChecks       keycheck.go         records in the wrong partition
//	replayer        replay.go           processing a dead letter again
//
//	scope           scope.go            the current record and operator
//	wallClock       wallclock.go        the wall-clock time
//	streamClocks    streamtime.go       stream time
//	eventOrder      event_order.go      the order key and the instant
//	savedTimes      times.go            the metadata that is committed with the offsets
//
//	caller          caller.go           calling an operator outside of a record
//	operatorClocks  clocks.go           the event time of operators that no record reaches
//	timerSet        timers.go           results that become due between records
//	punctuator      punctuate.go        periodic functions
//	sweeper         sweeps.go           dropping old rows once a slower stage has passed them
//	pauseHooks      pauses.go           work that waits for a pause in the input
//	endState        end.go              the steps of a run to an end; end_input.go cuts the inputs
//	chunker         chunks.go           commits between the results of one record
//	orderingQueues  ordering_queues.go  the order downstream of concurrent operators; calls.go schedules their calls
//
//	sinks           sinks.go            the outputs of sinks
//	combiningSink   combining.go        a sink that aggregates records before their repartition topic
//	errorPolicy     policy.go           failures: retries, skips and dead letters
//	DropCounts      drops.go            counts of dropped records
//	keytrace.Tracer follow.go           the way of the records whose key somebody follows
package task
