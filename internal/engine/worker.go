// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/commitpacing"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/load"
)

// A slice is the run of records that a worker processes before it checks the clock and its inbox. It has up to
// sliceRecords records, or fewer if they take longer than sliceTime, so that a program that calls another service for
// each record still commits on time.
const (
	sliceRecords = 512
	sliceTime    = 10 * time.Millisecond
)

// burstRecords is the least number of records for which a burst pays off. In a burst, the producer appends records
// without locking for each: see kafkaio.BurstProducer.
const burstRecords = 128

// A worker runs its tasks one at a time on one goroutine, and commits them together. Other goroutines send it messages,
// which are functions that the method do puts into its inbox. The worker runs them in order.
type worker struct {
	app       *App
	number    int // its index in the pool
	out       workerProducer
	committer committer
	load      int // the number of tasks whose assignedTask.home is this worker; guarded by App.mu

	wake chan struct{} // capacity 1: something was added to inbox or ready

	watched  atomic.Int64 // until when a query follows its tasks' changes, in ns since the Unix epoch
	trimming atomic.Bool  // a call of trim is in the inbox

	mu     sync.Mutex
	inbox  []func()
	ready  []*assignedTask // the tasks that have work, each at most once
	spells load.Spells

	// Owned by the worker's goroutine.
	tasks         []*assignedTask
	calling       []*assignedTask // the tasks with concurrent operators
	coalescing    []*assignedTask // the tasks with operators that emit at a commit
	active        []*assignedTask // the tasks that may have something to commit
	moving        []*assignedTask // the tasks that are stopping for a move: see worker_move.go
	inFlight      *commit         // at most one
	pacer         commitpacing.Pacer
	visible       bool // somebody can see the uncommitted work: see commit_pacing.go
	demands       []*commitDemand
	demandedAt    time.Time // when the next commit that a query or a task waits for may begin; zero: none waits
	flushAt       time.Time // the next check for stores to flush
	flushBy       time.Time // the deadline of a flush that is done in several steps; zero: none is running
	tickAt        int64     // no task is due before this, in ms since the Unix epoch
	dirty         int64
	slice         int  // the current size of a slice, in records
	producerFull  bool // as of the last processNext
	loadCheckedAt time.Time
	turns         turnTimer
	failure       error // if set, the tasks restart once the commit in flight has ended
	restartDelay  restartDelay
}

func newWorker(a *App, number int) *worker {
	w := &worker{app: a, number: number, slice: 1, wake: make(chan struct{}, 1)}
	w.out = workerProducer{app: a, number: number, mu: &w.mu}
	w.committer = committer{worker: w, commits: make(chan *commit, 1)}
	w.turns.awake = &a.txns.awake
	w.out.open()
	return w
}

// do runs fn on the worker's goroutine, asynchronously.
func (w *worker) do(fn func()) {
	w.mu.Lock()
	w.inbox = append(w.inbox, fn)
	w.mu.Unlock()
	signal(w.wake)
}

// schedule adds a task to the ready list. If the task has moved, its new worker schedules it.
func (w *worker) schedule(t *assignedTask) {
	w.mu.Lock()
	if t.worker() == w {
		w.ready = append(w.ready, t)
	}
	w.mu.Unlock()
	signal(w.wake)
}

func (w *worker) run(ctx context.Context) {
	w.pacer = commitpacing.New(w.app.cfg.commits, time.Now())
	timer := time.NewTimer(w.app.cfg.CommitInterval)
	defer timer.Stop()
	var began time.Time // the start of the last slice; zero: there was none
	w.beginBusy(time.Now())
	for {
		w.turns.begin()
		w.takeMessages()
		if ctx.Err() != nil {
			return
		}
		w.collectCalls()
		w.moveTasks()
		now, busy, worked := time.Now(), !began.IsZero(), false
		if busy {
			w.slice = nextSlice(w.slice, now.Sub(began))
		}
		ticks := now.UnixMilli() != began.UnixMilli() // a busy worker checks its timers at most once per millisecond
		began = time.Time{}
		if !w.app.isStill() {
			if ticks {
				w.tick(now)
			}
			worked = w.processNext(now)
		}
		w.commitIfDue(now, !worked)
		w.turns.check(w.out.txnTimeout)
		if worked {
			began = now
			w.spreadIfBehind(now)
			continue
		}
		w.deactivateIdle()
		idle := time.Now()
		if producer, ok := w.out.producer.(kafkaio.PacedProducer); ok && busy {
			producer.Idle(idle)
		}
		w.endBusy(idle, busy)
		timer.Reset(w.untilDue(idle))
		select {
		case <-w.wake:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		w.beginBusy(time.Now())
	}
}

// nextSlice returns the size of the next slice, given the size and duration of the last one.
func nextSlice(records int, took time.Duration) int {
	switch {
	case took > sliceTime:
		return max(1, int(int64(records)*int64(sliceTime)/int64(took)))
	case took < sliceTime/2:
		return min(2*records, sliceRecords)
	}
	return records
}

// afterRun is called whenever a task has run, and so may have changed its stores.
func (w *worker) afterRun(t *assignedTask) {
	t.touch()
	w.noteDirty(t)
	now := t.task.StreamTime()
	t.streamTime.Store(now)
	w.visible = w.visible || now >= t.visibleAt
	t.task.PublishWatermarks()
	t.noteDrops()
}

// noteDirty updates the worker's total of uncommitted bytes from a task.
func (w *worker) noteDirty(t *assignedTask) {
	dirty := t.task.DirtyBytes()
	w.dirty += dirty - t.dirty
	t.dirty = dirty
}

func (w *worker) takeMessages() {
	w.mu.Lock()
	inbox := w.inbox
	w.inbox = nil
	w.mu.Unlock()
	for _, fn := range inbox {
		fn()
		w.tickAt = 0 // the message may have run any task
	}
}

// processNext processes a slice of the next ready task. It reports false if there is none, or if the worker must first
// wait for a commit or for the producer.
func (w *worker) processNext(now time.Time) bool {
	if w.inFlight != nil && w.dirty >= 2*w.openBytes() || w.app.memory.overLimit(now) {
		return false
	}
	producer, paced := w.out.producer.(kafkaio.PacedProducer)
	if w.producerFull = paced && producer.Full(w.wake); w.producerFull {
		w.slice = 1 // a full slice of large records could overfill the producer again
		return false
	}
	if now.Sub(w.loadCheckedAt) >= loadInterval {
		w.loadCheckedAt = now
		w.app.workers.watchLoad()
	}
	t := w.next()
	if t == nil {
		return false
	}
	if !t.started || t.halted() {
		return true // the task is scheduled again when it starts or resumes
	}
	if w.process(t, now) {
		w.requeue(t)
		return true
	}
	t.queued.Store(false)
	if t.refillable() { // a batch has just arrived, and t.queued kept the task from being scheduled
		t.schedule()
	} else {
		t.pauseFull() // unblocks the fetch loop, since the task may be waiting for another input
	}
	return true
}

// next removes and returns the first ready task, or nil.
func (w *worker) next() *assignedTask {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.ready) == 0 {
		return nil
	}
	t := w.ready[0]
	w.ready = slices.Delete(w.ready, 0, 1)
	return t
}

func (w *worker) requeue(t *assignedTask) {
	w.mu.Lock()
	w.ready = append(w.ready, t)
	w.mu.Unlock()
}

// process offers a task its queued records and runs one slice. It reports false if nothing could be processed.
func (w *worker) process(t *assignedTask, now time.Time) bool {
	defer w.updateTick(t)
	t.activity.inSlice.Store(true)
	defer t.activity.inSlice.Store(false)
	if t.task.Unfinished() {
		w.runChunk(t, now)
		return true
	}
	w.refill(t)
	t.task.BeginChunk()
	n, err := w.runSlice(t, now.UnixMilli())
	if err != nil {
		w.fail(err)
		return true
	}
	if t.needsWatermarks {
		t.noteWaits()
	}
	if ended, moved := t.notePositions(), t.task.Moved(); n == 0 && !ended && !moved { // skipping undecodable records is progress too
		return t.task.Unfinished()
	}
	t.processed.Add(int64(n))
	w.afterRun(t)
	w.app.workers.trimCaches(now)
	t.subRecords.records.Add(int64(n))
	return true
}

// runSlice runs one slice of a task. A burst delays results until the end of the slice, so only a fast task with a
// backlog uses one.
func (w *worker) runSlice(t *assignedTask, now int64) (int, error) {
	if producer, ok := w.out.producer.(kafkaio.BurstProducer); ok && w.slice == sliceRecords && t.pool == nil && t.pending() >= burstRecords {
		t.burst = producer
		producer.BeginBurst()
		defer t.endBurst()
	}
	return t.task.Run(now, w.slice)
}

// openBytes returns this worker's share of Config.OpenBytes.
func (w *worker) openBytes() int64 { return w.app.cfg.OpenBytes / w.app.workers.inUse() }

// add adds a task to the worker's lists.
func (w *worker) add(t *assignedTask) {
	w.tasks, w.active = append(w.tasks, t), append(w.active, t)
	if t.task.Folds() {
		w.coalescing = append(w.coalescing, t)
	}
	if t.pool != nil {
		w.calling = append(w.calling, t)
	}
	w.dirty += t.dirty
}

// remove undoes add.
func (w *worker) remove(t *assignedTask) {
	for _, list := range []*[]*assignedTask{&w.tasks, &w.calling, &w.coalescing, &w.active} {
		*list = slices.DeleteFunc(*list, func(x *assignedTask) bool { return x == t })
	}
	t.inactive = false
	w.dirty -= t.dirty
}

// start takes over a restored task.
func (w *worker) start(t *assignedTask) {
	w.add(t)
	now := time.Now()
	for _, st := range t.stores.All {
		st.Flushed = now
	}
	if t.task.Unfinished() {
		t.holdPositions()
	}
	t.stores.NotePosition()
	t.planVisibility()
	t.started = true
	t.queued.Store(true)
	w.serveWhenCaughtUp(t)
	w.requeue(t)
	w.stopMisplaced(t)
}

// end releases a task. It first commits the task's work, unless drop is set.
func (w *worker) end(t *assignedTask, drop bool) {
	if isClosed(t.released) {
		return
	}
	if drop {
		t.discard()
		w.finish(t)
		return
	}
	if t.leaving {
		return
	}
	t.leaving = true
	t.retryWaiting()
	switch {
	case w.inFlight.has(t): // finishCommit continues from here
	case !t.touched:
		w.finish(t)
	case w.inFlight == nil:
		w.startCommit([]*assignedTask{t})
	}
}

// finish releases a task's partitions, and closes its stores on another goroutine.
func (w *worker) finish(t *assignedTask) {
	w.remove(t)
	t.part.end()
	close(t.released)
	w.app.wg.Go(t.close)
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
