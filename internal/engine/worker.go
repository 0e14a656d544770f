// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/load"
)

// A worker looks at the clock and at its messages after so many records, or fewer if they take longer than sliceTime: a
// program that asks another service for each record is to commit in time, too.
const (
	sliceRecords = 512
	sliceTime    = 10 * time.Millisecond
)

// burstRecords is the number of records from which a burst of the lane pays.
const burstRecords = 128

// A worker runs its tasks, one at a time, and commits them together. What others
// want of it comes as messages, run on its goroutine in the order of do.
type worker struct {
	app       *App
	number    int // among the workers
	out       workerProducer
	committer committer
	load      int // slots whose home it is; guarded by App.mu

	wake chan struct{} // capacity 1: something was added to inbox or ready

	watched  atomic.Int64 // until when somebody waits for each commit, ns since the Unix epoch
	busy     atomic.Int64 // ns of its slices
	trimming atomic.Bool  // trim is in the inbox

	mu     sync.Mutex
	inbox  []func()
	ready  []*assignedTask // whose queues have something, each once
	spells load.Spells

	// Its own.
	tasks         []*assignedTask
	calling       []*assignedTask // of slots, those with concurrent steps
	coalescing    []*assignedTask // those with steps that send at a commit
	active        []*assignedTask // those that do not rest
	moving        []*assignedTask // those that are stopping: see move.go
	inFlight      *commit         // at most one
	lastCommit    time.Time
	committed     time.Time        // when the last commit ended
	took          [2]time.Duration // how long the last one and the one before took
	demands       []*commitDemand
	demandedAt    time.Time // when the next commit for one of them may begin; zero: none would meet any
	flushAt       time.Time // of the next look for stores to flush
	flushBy       time.Time // when the portions of a flush end; zero: there are none
	tickAt        int64     // no task is due before, ms since the Unix epoch
	dirty         int64
	stopped       bool
	slice         int       // records between two looks at the clock
	producerFull  bool      // at the last step
	loadCheckedAt time.Time // at the load, last
	turns         turnTimer
	failure       error // of tasks that are to be started again, when inFlight has ended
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

// do has fn run on the worker's goroutine.
func (w *worker) do(fn func()) {
	w.mu.Lock()
	w.inbox = append(w.inbox, fn)
	w.mu.Unlock()
	signal(w.wake)
}

// schedule tells the worker that a slot's queue has something. If the slot has moved, its new worker looks by itself.
func (w *worker) schedule(t *assignedTask) {
	w.mu.Lock()
	if t.worker() == w {
		w.ready = append(w.ready, t)
	}
	w.mu.Unlock()
	signal(w.wake)
}

func (w *worker) run(ctx context.Context) {
	w.lastCommit = time.Now()
	timer := time.NewTimer(w.app.cfg.CommitInterval)
	defer timer.Stop()
	var began time.Time // of the last slice; zero: there was none
	w.beginBusy(w.lastCommit)
	for {
		w.turns.begin()
		w.takeMessages()
		if w.stopped || ctx.Err() != nil {
			return
		}
		w.collectCalls()
		w.moveTasks()
		now, busy, worked := time.Now(), !began.IsZero(), false
		if busy {
			took := now.Sub(began)
			w.slice = nextSlice(w.slice, took)
			w.busy.Add(int64(took))
		}
		ticks := now.UnixMilli() != began.UnixMilli() // one in each millisecond is enough for a busy worker
		began = time.Time{}
		if !w.app.paused.Load() {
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

// nextSlice is how many records follow a slice that took so long.
func nextSlice(records int, took time.Duration) int {
	switch {
	case took > sliceTime:
		return max(1, int(int64(records)*int64(sliceTime)/int64(took)))
	case took < sliceTime/2:
		return min(2*records, sliceRecords)
	}
	return records
}

// afterRun notes that a task may have changed its stores.
func (w *worker) afterRun(t *assignedTask) {
	t.touch()
	w.noteDirty(t)
	t.streamTime.Store(t.task.StreamTime())
	t.task.PublishWatermarks()
	t.noteDrops()
}

// noteDirty counts the memory of what a task has not committed.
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
		w.tickAt = 0 // it may have run any task
	}
}

// processNext processes a slice of one task's records. false means that there is nothing
// to do, or that a commit must end or the lane must send first.
func (w *worker) processNext(now time.Time) bool {
	if w.inFlight != nil && w.dirty >= 2*w.openBytes() || w.app.memory.overLimit(now) {
		return false
	}
	producer, paced := w.out.producer.(kafkaio.PacedProducer)
	if w.producerFull = paced && producer.Full(w.wake); w.producerFull {
		w.slice = 1 // a whole slice of large records may be many times the room that comes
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
		return true // start and resume offer it again
	}
	if w.process(t, now) {
		w.requeue(t)
		return true
	}
	t.queued.Store(false)
	if t.refillable() { // something came between the look and the line above
		t.schedule()
	} else {
		t.pauseFull() // they may wait for another input, whose records the fetch loop has yet to poll
	}
	return true
}

// next takes the first slot that has something to do.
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

// process gives the task what has come and runs a slice of it. false means that
// there was nothing that could be processed.
func (w *worker) process(t *assignedTask, now time.Time) bool {
	defer w.updateTick(t)
	t.activity.inSlice.Store(true)
	defer t.activity.inSlice.Store(false)
	if t.task.Unfinished() {
		w.runChunk(t, now)
		return true
	}
	w.refill(t)
	t.task.BeginPortion()
	n, err := w.runSlice(t, now.UnixMilli())
	if err != nil {
		w.fail(err)
		return true
	}
	if t.needsWatermarks {
		t.noteWaits()
	}
	if ended, moved := t.notePositions(), t.task.Moved(); n == 0 && !ended && !moved { // a batch may end with records that can't be decoded
		return t.task.Unfinished()
	}
	t.processed.Add(int64(n))
	w.afterRun(t)
	w.app.workers.trimCaches(now)
	t.subRecords.records.Add(int64(n))
	return true
}

// runSlice runs a slice of a task. Only a fast task with a backlog gets a burst: its results wait for the end of the slice.
func (w *worker) runSlice(t *assignedTask, now int64) (int, error) {
	if producer, ok := w.out.producer.(kafkaio.BurstProducer); ok && w.slice == sliceRecords && t.pool == nil && t.pending() >= burstRecords {
		t.burst = producer
		producer.BeginBurst()
		defer t.endBurst()
	}
	return t.task.Run(now, w.slice)
}

// openBytes is this worker's share of the bound on what is not committed.
func (w *worker) openBytes() int64 { return w.app.cfg.OpenBytes / w.app.workers.inUse() }

// add makes a task one of the worker's.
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

// remove is the opposite of add.
func (w *worker) remove(t *assignedTask) {
	for _, list := range []*[]*assignedTask{&w.tasks, &w.calling, &w.coalescing, &w.active} {
		*list = slices.DeleteFunc(*list, func(x *assignedTask) bool { return x == t })
	}
	t.inactive = false
	w.dirty -= t.dirty
}

// start takes a restored task over.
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
	t.started = true
	t.queued.Store(true)
	w.serveWhenCaughtUp(t)
	w.requeue(t)
	w.stopMisplaced(t)
}

// end lets a task go: with a commit of what it has done, or without.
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
	case w.inFlight.has(t): // finishCommit goes on
	case !t.touched:
		w.finish(t)
	case w.inFlight == nil:
		w.startCommit([]*assignedTask{t})
	}
}

// discard takes a task out of everything that is to come.
func (t *assignedTask) discard() {
	t.part.end()
	t.discarded = true
	t.touched = false
	t.retryWaiting()
}

// finish gives a task's partitions back, and has its stores closed elsewhere.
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
