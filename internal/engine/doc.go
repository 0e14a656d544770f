// SPDX-License-Identifier: Apache-2.0

// Package engine runs a plan on Kafka. It moves bytes, offsets and time, and never sees the type of a key or a value.
//
// A task is one partition of a sub-topology, with its stores. Its logic is [task.Task], a state machine without
// goroutines, clock or I/O. An [App] drives the tasks that the consumer group assigns to one process.
//
// # Files
//
//	app*.go         App: start, close, group membership, memory limit, progress, failover, replay of dead letters
//	task*.go        assignedTask; taskTable, which follows the assignment; taskStarter, which restores a task
//	offsets*.go     where an assigned partition is read from
//	fetch*.go       the fetch loop, the input queues and backpressure
//	worker*.go      the workers: processing, punctuation, flushing, restarts, moves between workers
//	commit*.go      the commit protocol and transactions
//	watermarks*.go  watermarks, which restore event-time order after a repartition topic
//	end*.go         runs to an end of the input
//	topics*.go      creating, checking and watching topics
//	store*.go       checks that a store's format and fields match its data
//	query*.go       access to stores for queries and snapshots
//	log*.go         rate-limited logs of dropped and failed records
//
// Package taskstore opens and restores the stores of a task, package standby keeps standby replicas, and package global
// keeps global tables. Each gets a small environment from the App and knows nothing else of it. All traffic with the
// brokers goes through package kafkaio.
//
// # Goroutines
//
//	App.control    connects, joins the group, and in the end closes everything
//	fetcher        polls the group member, fills the tasks' bounded queues, pauses full inputs
//	worker         runs its tasks, one at a time, each for a slice of up to 512 records
//	committer      one per worker: waits for acknowledgements, then commits the offsets
//	taskStarter    one per starting task: opens and restores its stores
//	prober         requests the end offsets of idle inputs
//	watermarker    computes watermarks while tasks wait for them, and drives a run to an end
//	watcher        detects source topics that were created, deleted or given more partitions
//	failover       removes dead instances from the group
//	stallDetector  reports tasks that have input and do not commit
//
// Each standby replica and each global table also has a goroutine, and concurrent operators have a pool (callPool).
//
// Queries run on their callers' goroutines. They read committed state without locking a task, and can ask its worker for
// a commit: see [App.Part] and [App.AwaitCommitted].
//
// A task can move to another worker between two commits, so other goroutines reach it only through assignedTask.do.
//
// Locks are taken in this order: App.mu, worker.mu, queue.mu, and last those of the memory budget and of backpressure.
//
// # Commits
//
// A worker commits its tasks together. Each store keeps its uncommitted changes in a write buffer, in front of its
// backing store (the database). A commit freezes these buffers, and processing continues in new ones:
//
//	freeze write buffers -> append changelogs -> await acknowledgements -> commit offsets -> write backing stores
//
// A crash between any two of these stages loses nothing. A backing store never holds a change that its changelog lacks,
// and offsets are committed after the changelog, so at most the records after the last commit are processed twice.
// Under [ExactlyOnce], one transaction covers the results, the changelogs and the offsets, so nothing counts twice.
//
// # Failures
//
// A failed record is handled by the error policy of its operator or of the application. Any other failure ends the App,
// or restarts the worker's tasks from the last commit: see [OnFailure].
package engine
