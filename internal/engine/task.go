// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A phase is a stage in the life of an assignedTask. It only advances, and can skip to releasing.
type phase int

const (
	waiting   phase = iota // it waits for the rest of its partitions
	restoring              // its stores are being opened and restored
	running                // its worker runs it
	releasing              // it is being released or dropped
)

// An assignedTask is one run of a task on this instance, from the assignment of its first partition until its stores
// are closed. A task that restarts gets a new assignedTask.
//
// The embedded structs group the fields by who may touch them.
type assignedTask struct {
	// Constant, or safe for concurrent use.
	app             *App
	id              assign.TaskID
	sub             *plan.Sub
	required        []kafkaio.Partition    // it cannot start without these: see topics.Set
	feedsWatermarks bool                   // downstream tasks wait for its commits, to sort a repartition topic
	needsWatermarks bool                   // it sorts a repartition topic by event time, or writes to one from timers
	subRecords      *recordCount           // shared by all tasks of the sub-topology
	home            *worker                // the worker that runs it unless the load is light
	runsOn          atomic.Pointer[worker] // see assignedTask.worker
	pinned          atomic.Pointer[worker] // set by tests: see workerPool.placeOf
	queued          atomic.Bool            // the task is in its worker's ready list, or is running
	// ins holds the inputs once the task starts. The map is replaced when inputs are added.
	ins atomic.Pointer[map[kafkaio.Partition]*inputState]

	// ctx is for opening and restoring the stores. A task that has reached its worker is ended by a message instead.
	ctx    context.Context
	cancel context.CancelFunc
	// abortCtx ends when the task must end without a commit. It interrupts asynchronous calls and retry delays.
	abortCtx context.Context
	abort    context.CancelFunc
	released chan struct{} // closed when nothing more will be committed for the task
	closed   chan struct{} // closed once the stores are closed

	// stores belongs to the starting goroutine, then to the worker, and last to the goroutine that closes the task.
	stores *taskstore.Set
	pool   *callPool // nil without concurrent operators

	taskAssignment
	taskStartup
	taskStats
	taskWork
}

// taskAssignment is the part of an assignedTask that App.mu guards.
type taskAssignment struct {
	partitions map[kafkaio.Partition]bool // the assigned partitions
	late       []kafkaio.Partition        // partitions that were assigned after the start, and are not read yet
	phase      phase
	handedOver bool // it was handed to its worker
	rewinding  bool // fetched batches are dropped until the inputs are rewound
}

// taskStartup is the part of an assignedTask that is set at its creation and then used to start it.
type taskStartup struct {
	delay     time.Duration          // the wait before the restore, after a failure
	failedOn  *worker                // after a failure: the worker whose transaction must end first
	rewind    bool                   // the task restarts, so its inputs must be fetched again
	rewound   chan struct{}          // closed once the inputs are rewound
	semaphore chan struct{}          // the semaphore that it holds: see task_start_limits.go
	origins   map[string]task.Origin // the committed offsets at the start, by topic
}

// taskStats is the part of an assignedTask that its worker publishes to other goroutines.
type taskStats struct {
	processed                           atomic.Int64
	streamTime, stateDirty, stateCached atomic.Int64
	disk                                atomic.Int64 // bytes; written by prober.measureDisk
	spilled                             atomic.Int64 // number of stores
	waits, listens                      atomic.Bool  // the last results of task.Task.Waits and Listens
	chunks                              chunkRun
	misses                              missCounts
	dropped                             atomic.Pointer[map[task.Drop]int64]
	lateTaken                           atomic.Pointer[map[string]int64]
	failures                            failureLog
	activity                            activity
}

// taskWork is the part of an assignedTask that belongs to its worker, once the starting goroutine has handed it over.
type taskWork struct {
	task      *task.Task
	inputList []taskInput // see taskInputs
	outputs   []*kafkaio.Dest
	burst     kafkaio.BurstProducer // set while the producer appends without locking
	part      *Part                 // for queries

	started   bool
	inactive  bool // it is in worker.tasks but not in worker.active
	touched   bool // it has processed something since its last commit began
	discarded bool // it ends without a commit
	leaving   bool // it ends with a commit
	move      moveState
	deferred  []func(*worker) // messages that arrived during a move
	waiting   []func(*worker) // see betweenRecords

	// reprocessTo holds the offsets up to which inputs are processed a second time. The restored stores already reflect
	// these records, but their offsets were not committed.
	reprocessTo map[kafkaio.Partition]int64
	positions   map[string]taskstore.InputPosition // as of the last commit that began
	frozenAt    time.Time                          // when the last commit began
	visibleAt   int64                              // see planVisibility
	dirty       int64                              // bytes of uncommitted state
	replayed    map[string]bool                    // dead letters replayed in this run

	// With concurrent operators: see commit_calls.go.
	freezeBegan time.Time // when the last commit began to wait for their calls
	workUntil   time.Time // while input is waiting, commits are postponed until then

	warned    time.Time // see warnFutureTime
	dropCount int64     // the count that taskStats.dropped reflects
	lateCount int64     // the count that taskStats.lateTaken reflects
}

// An inputState is the state of one input partition of a task. Each offset is that of the next record.
type inputState struct {
	position  atomic.Int64                         // processed; -1: not known yet
	committed atomic.Int64                         // -1: none
	end       atomic.Int64                         // the readable end, as of the last fetch; -1: not known yet
	fetched   atomic.Int64                         // -1: not known yet
	witness   atomic.Pointer[topicidentity.Record] // nil if the topic has an id: see readWitnesses
	internal  bool
	queue     *queue
	gates     []gate        // they hold records back until global tables are up to date
	current   kafkaio.Batch // the batch being processed, if it has Records; owned by the worker
	// At the time seenAt (see env.uptime), the broker had all records before the offset seenEnd. Owned by the worker.
	seenEnd, seenAt int64
}

// closeQueues drops the fetched, unprocessed records and rejects further ones.
func (t *assignedTask) closeQueues() {
	for _, in := range t.inputs() {
		in.queue.close()
	}
}

// sleep waits before a record is retried. It returns early if the task is dropped.
func (t *assignedTask) sleep(ms int64) error {
	t.endBurst()
	return backoff.Sleep(t.abortCtx, time.Duration(ms)*time.Millisecond)
}

// endBurst lets the producer send the results so far.
func (t *assignedTask) endBurst() {
	if t.burst != nil {
		t.burst.EndBurst()
		t.burst = nil
	}
}

// schedule adds the task to its worker's ready list, unless it is already there.
func (t *assignedTask) schedule() {
	if t.queued.CompareAndSwap(false, true) {
		t.worker().schedule(t)
	}
}

// inputs returns the partitions that the task reads. The map is immutable.
func (t *assignedTask) inputs() map[kafkaio.Partition]*inputState {
	if ins := t.ins.Load(); ins != nil {
		return *ins
	}
	return nil
}

// newInputs returns new inputs for parts, with unknown offsets.
func (t *assignedTask) newInputs(parts []kafkaio.Partition) map[kafkaio.Partition]*inputState {
	a := t.app
	inputs := make(map[kafkaio.Partition]*inputState, len(parts))
	limit := a.memory.queueBytes(len(t.inputs()) + len(parts))
	for _, p := range parts {
		in := &inputState{internal: a.topics.Load().Internal[p.Topic], gates: a.globals.gatesOf(t.sub)}
		in.position.Store(-1)
		in.committed.Store(-1)
		in.end.Store(-1)
		in.fetched.Store(-1)
		in.queue = &queue{backpressure: a.fetcher.backpressure, memory: a.memory, member: a.member, input: p, limit: limit}
		inputs[p] = in
	}
	return inputs
}

// matches returns the task's input topics that match each source pattern.
func (t *assignedTask) matches() plan.Matches {
	m := plan.Matches{}
	for _, n := range t.sub.Sources {
		if n.Pattern == nil || m[n.Pattern.Expr] != nil {
			continue
		}
		for p, in := range t.inputs() {
			if n.Pattern.Matches(p.Topic) && !in.internal {
				m[n.Pattern.Expr] = append(m[n.Pattern.Expr], p.Topic)
			}
		}
	}
	return m
}

// hasRequired reports whether the task has all partitions that it needs to start. The caller holds App.mu.
func (t *assignedTask) hasRequired() bool {
	for _, p := range t.required {
		if !t.partitions[p] {
			return false
		}
	}
	return len(t.partitions) > 0
}

// partitionList returns the task's assigned partitions. The caller holds App.mu.
func (t *assignedTask) partitionList() []kafkaio.Partition {
	var parts []kafkaio.Partition
	for p := range t.partitions {
		parts = append(parts, p)
	}
	return parts
}

// close closes the task and its stores, once no worker has it.
func (t *assignedTask) close() {
	a := t.app
	defer close(t.closed)
	a.tasks.noteDormant(t.stores)
	t.abort()
	t.pool.join()
	if t.task != nil {
		t.task.Close()
	}
	t.failures.flush(a.log, time.Now(), true)
	err := t.stores.Close(t.discarded)
	a.workers.wakeWaiting()
	if err != nil {
		a.log.Warn("the task's state was not closed cleanly: missing changes will be restored from the changelogs", "task", t.id, "err", err)
	}
}

// discard excludes the task from all further processing, commits and queries.
func (t *assignedTask) discard() {
	t.part.end()
	t.discarded = true
	t.touched = false
	t.retryWaiting()
}
