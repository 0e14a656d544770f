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
	app    *App
	number int                           // among the workers
	lane   kafkaio.Producer              // changes under mu, as what follows
	txn    kafkaio.TransactionalProducer // the lane under exactly-once, else nil
	opened chan struct{}                 // closed when the lane is replaced
	load   int                           // slots whose home it is; guarded by App.mu

	wake chan struct{} // capacity 1: something was added to inbox or ready

	watched  atomic.Int64 // until when somebody waits for each commit, ns since the Unix epoch
	busy     atomic.Int64 // ns of its slices
	refusals atomic.Bool  // something follows refused records: see afterLetters
	trimming atomic.Bool  // trim is in the inbox

	mu         sync.Mutex
	laneClosed bool // for good
	cut        bool // lane was closed for tasks that are dropped: renew follows
	inbox      []func()
	ready      []*slot // whose queues have something, each once
	spells     load.Spells

	// Its own.
	slots       []*slot
	calling     []*slot      // of slots, those with concurrent steps
	folding     []*slot      // those with steps that send at a commit
	active      []*slot      // those that do not rest
	moving      []*slot      // those that are stopping: see move.go
	inFlight    *commit      // at most one
	commits     chan *commit // to its committer; capacity 1, so that sending never blocks
	lastCommit  time.Time
	committed   time.Time        // when the last commit ended
	took        [2]time.Duration // how long the last one and the one before took
	demands     []*demand
	demandedAt  time.Time // when the next commit for one of them may begin; zero: none would meet any
	flushAt     time.Time // of the next look for stores to flush
	flushBy     time.Time // when the portions of a flush end; zero: there are none
	tickAt      int64     // no task is due before, ms since the Unix epoch
	dirty       int64
	stopped     bool
	slice       int           // records between two looks at the clock
	laneFull    bool          // at the last step
	looked      time.Time     // at the load, last
	txnTimeout  time.Duration // of the lane
	turns       turns
	failure     error // of tasks that are to be started again, when inFlight has ended
	failures    int   // one after the other
	lastFailure time.Time
}

func newWorker(a *App, number int) *worker {
	w := &worker{app: a, number: number, slice: 1, wake: make(chan struct{}, 1), commits: make(chan *commit, 1)}
	w.openLane()
	return w
}

// do has fn run on the worker's goroutine.
func (w *worker) do(fn func()) {
	w.mu.Lock()
	w.inbox = append(w.inbox, fn)
	w.mu.Unlock()
	signal(w.wake)
}

// offer tells the worker that a slot's queue has something. If the slot has moved, its new worker looks by itself.
func (w *worker) offer(s *slot) {
	w.mu.Lock()
	if s.worker() == w {
		w.ready = append(w.ready, s)
	}
	w.mu.Unlock()
	signal(w.wake)
}

func (w *worker) run(ctx context.Context) {
	w.lastCommit = time.Now()
	timer := time.NewTimer(w.app.cfg.CommitInterval)
	defer timer.Stop()
	var began time.Time // of the last slice; zero: there was none
	w.beginSpell(w.lastCommit)
	for {
		w.beginTurn()
		w.takeMessages()
		if w.stopped || ctx.Err() != nil {
			return
		}
		w.collect()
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
			worked = w.step(now)
		}
		w.commitIfDue(now, !worked)
		w.timeTurn()
		if worked {
			began = now
			w.spreadIfBehind(now)
			continue
		}
		w.rest()
		idle := time.Now()
		if lane, ok := w.lane.(kafkaio.PacedProducer); ok && busy {
			lane.Idle(idle)
		}
		w.endSpell(idle, busy)
		timer.Reset(w.untilDue(idle))
		select {
		case <-w.wake:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		w.beginSpell(time.Now())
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

// ran notes that a task may have changed its stores.
func (w *worker) ran(s *slot) {
	s.touch()
	w.noteDirty(s)
	s.streamTime.Store(s.task.StreamTime())
	s.task.PublishWatermarks()
	s.noteDrops()
}

// noteDirty counts the memory of what a task has not committed.
func (w *worker) noteDirty(s *slot) {
	dirty := s.task.DirtyBytes()
	w.dirty += dirty - s.dirty
	s.dirty = dirty
}

// noteDrops tells what the task has dropped, and what it has given to steps for late records.
func (s *slot) noteDrops() {
	if n := s.task.Dropped(); n != s.drops {
		drops := s.task.Drops()
		s.dropped.Store(&drops)
		s.drops = n
		s.home.app.dropLog.note(s)
	}
	if n := s.task.Asides(); n != s.asides {
		taken := s.task.LateTaken()
		s.lateTaken.Store(&taken)
		s.asides = n
	}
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

// step processes a slice of one task's records. false means that there is nothing
// to do, or that a commit must end or the lane must send first.
func (w *worker) step(now time.Time) bool {
	if w.inFlight != nil && w.dirty >= 2*w.openBytes() || w.overMemoryLimit(now) {
		return false
	}
	lane, paced := w.lane.(kafkaio.PacedProducer)
	if w.laneFull = paced && lane.Full(w.wake); w.laneFull {
		w.slice = 1 // a whole slice of large records may be many times the room that comes
		return false
	}
	if now.Sub(w.looked) >= loadEvery {
		w.looked = now
		w.app.watchLoad()
	}
	s := w.next()
	if s == nil {
		return false
	}
	if !s.started || s.halted() {
		return true // start and resume offer it again
	}
	if w.process(s, now) {
		w.requeue(s)
		return true
	}
	s.listed.Store(false)
	if w.refillable(s) { // something came between the look and the line above
		s.offer()
	} else {
		s.holdFull() // they may wait for another input, whose records the fetch loop has yet to poll
	}
	return true
}

// next takes the first slot that has something to do.
func (w *worker) next() *slot {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.ready) == 0 {
		return nil
	}
	s := w.ready[0]
	w.ready = slices.Delete(w.ready, 0, 1)
	return s
}

func (w *worker) requeue(s *slot) {
	w.mu.Lock()
	w.ready = append(w.ready, s)
	w.mu.Unlock()
}

// process gives the task what has come and runs a slice of it. false means that
// there was nothing that could be processed.
func (w *worker) process(s *slot, now time.Time) bool {
	defer w.expect(s)
	s.activity.inSlice.Store(true)
	defer s.activity.inSlice.Store(false)
	if s.task.Unfinished() {
		w.runPortion(s, now)
		return true
	}
	w.refill(s)
	s.task.BeginPortion()
	n, err := w.runSlice(s, now.UnixMilli())
	if err != nil {
		w.failed(err)
		return true
	}
	if s.sorts {
		s.noteWaits()
	}
	if ended, moved := w.notePositions(s), s.task.Moved(); n == 0 && !ended && !moved { // a batch may end with records that can't be decoded
		return s.task.Unfinished()
	}
	s.processed.Add(int64(n))
	w.ran(s)
	w.app.trimCaches(now)
	s.traffic.records.Add(int64(n))
	return true
}

// runSlice runs a slice of a task. Only a fast task with a backlog gets a burst: its results wait for the end of the slice.
func (w *worker) runSlice(s *slot, now int64) (int, error) {
	if lane, ok := w.lane.(kafkaio.BurstProducer); ok && w.slice == sliceRecords && s.pool == nil && s.pending() >= burstRecords {
		s.burst = lane
		lane.BeginBurst()
		defer s.endBurst()
	}
	return s.task.Run(now, w.slice)
}

// openBytes is this worker's share of the bound on what is not committed.
func (w *worker) openBytes() int64 { return w.app.cfg.OpenBytes / w.app.workersInUse() }

// add makes a task one of the worker's.
func (w *worker) add(s *slot) {
	w.slots, w.active = append(w.slots, s), append(w.active, s)
	if s.task.Folds() {
		w.folding = append(w.folding, s)
	}
	if s.pool != nil {
		w.calling = append(w.calling, s)
	}
	w.dirty += s.dirty
}

// remove is the opposite of add.
func (w *worker) remove(s *slot) {
	for _, list := range []*[]*slot{&w.slots, &w.calling, &w.folding, &w.active} {
		*list = slices.DeleteFunc(*list, func(x *slot) bool { return x == s })
	}
	s.resting = false
	w.dirty -= s.dirty
}

// start takes a restored task over.
func (w *worker) start(s *slot) {
	w.add(s)
	now := time.Now()
	for _, st := range s.stores.All {
		st.Flushed = now
	}
	if s.task.Unfinished() {
		s.holdPositions()
	}
	s.stores.NotePosition()
	s.started = true
	s.listed.Store(true)
	w.serveSettled(s)
	w.requeue(s)
	w.stopMisplaced(s)
}

// end lets a task go: with a commit of what it has done, or without.
func (w *worker) end(s *slot, drop bool) {
	if isClosed(s.released) {
		return
	}
	if drop {
		w.discard(s)
		w.finish(s)
		return
	}
	if s.leaving {
		return
	}
	s.leaving = true
	s.endWaits()
	switch {
	case w.inFlight.has(s): // finishCommit goes on
	case !s.touched:
		w.finish(s)
	case w.inFlight == nil:
		w.startCommit([]*slot{s})
	}
}

// discard takes a task out of everything that is to come.
func (w *worker) discard(s *slot) {
	s.part.end()
	s.discarded = true
	s.touched = false
	s.endWaits()
}

// finish gives a task's partitions back, and has its stores closed elsewhere.
func (w *worker) finish(s *slot) {
	w.remove(s)
	s.part.end()
	close(s.released)
	w.app.wg.Go(func() { w.app.closeSlot(s) })
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
