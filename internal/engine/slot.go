// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"maps"
	"slices"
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

// A phase is how far a slot is. It only grows, but for aborts.
type phase int

const (
	waiting   phase = iota // for the rest of its partitions
	restoring              // its stores are opened and brought up to date
	running                // its worker has it
	ending                 // told to release or to drop it
)

// A slot is a task of this instance, from the assignment of its first partition
// until its stores are closed.
type slot struct {
	id     assign.TaskID
	sub    *plan.Sub
	need   []kafkaio.Partition // it does not begin without these: see topics.Set
	stores *taskstore.Set
	home   *worker
	runsOn atomic.Pointer[worker] // see slot.worker
	pinned atomic.Pointer[worker] // where a test wants it; nil: see App.placeOf
	// ins are its inputs, from its beginning on; the map is replaced when they grow.
	ins    atomic.Pointer[map[kafkaio.Partition]*progress]
	feeds  bool            // watermarks wait for its commits
	sorts  bool            // it needs watermarks
	listed atomic.Bool     // the worker knows that there is something to do
	ctx    context.Context // of opening and restoring: the worker's way to end it is a message
	cancel context.CancelFunc
	// abortCtx ends when the task is to end without a commit: of waits between tries.
	abortCtx context.Context
	abort    context.CancelFunc

	released chan struct{} // closed: nothing will be committed for it any more
	closed   chan struct{} // closed: its stores are

	sought    chan struct{} // closed: its inputs are fetched from where it stands
	delay     time.Duration // before it is restored, after a failure
	failedOn  *worker       // whose failed transaction must end before it is restored; nil: none
	place     chan struct{} // the room in which it has one while it starts: see restore_turn.go
	rewind    bool          // it comes back
	rewinding bool          // and what was fetched is behind the restart; guarded by App.mu

	have  map[kafkaio.Partition]bool // guarded by App.mu
	late  []kafkaio.Partition        // of have: those that came after its beginning and are no inputs yet; guarded by App.mu
	phase phase                      // guarded by App.mu
	given bool                       // to its worker; guarded by App.mu

	processed atomic.Int64
	traffic   *traffic // of all tasks of the sub-topology
	// What the worker tells of the task, after each slice or commit.
	streamTime, stateDirty, stateCached atomic.Int64
	disk                                atomic.Int64 // bytes, as of the last look
	spilled                             atomic.Int64 // stores
	waits, listens                      atomic.Bool  // for watermarks
	portions                            portionRun
	misses                              misses
	dropped                             atomic.Pointer[map[task.Drop]int64]
	lateTaken                           atomic.Pointer[map[string]int64]
	failures                            failureLog
	activity                            activity

	// Of a task with concurrent steps: see calls.go.
	pool      *pool           // nil: it has none
	sealBegan time.Time       // when the last commit began to wait for calls
	workUntil time.Time       // with a backlog, commits are put off until then
	waiting   []func(*worker) // see betweenRecords

	// The worker's, once it has it.
	started bool
	resting bool  // it is among the worker's slots, and not among the active ones
	part    *Part // for queries
	// ahead is how far inputs were when the stores were written last, where the group has committed less: what
	// comes up to there is processed again.
	ahead     map[kafkaio.Partition]int64
	task      *task.Task
	supplied  []supply                           // see supplies
	origins   map[string]task.Origin             // where its inputs stood when it was located
	kept      map[string]taskstore.InputPosition // as of the last commit that was begun
	touched   bool                               // something was processed since the last seal
	sealed    time.Time                          // the last one
	warned    time.Time                          // that its stream time is ahead: see warnAhead
	dirty     int64
	drops     int64                 // those that dropped tells
	asides    int64                 // those that lateTaken tells
	discarded bool                  // it ends without a commit
	leaving   bool                  // it ends with one
	replayed  map[string]bool       // dead letters since it began
	burst     kafkaio.BurstProducer // while its slice has a burst
	outputs   []*kafkaio.Dest
	move      move
	deferred  []func(*worker) // messages that have come during its move
}

// progress is how far one input is. Offsets are next ones.
type progress struct {
	position  atomic.Int64                         // processed; -1: not known yet
	committed atomic.Int64                         // -1: none
	end       atomic.Int64                         // of what can be read, as of the last fetch; -1: not known yet
	fetched   atomic.Int64                         // -1: not known yet
	witness   atomic.Pointer[topicidentity.Record] // nil if the topic has an id
	internal  bool
	queue     *queue
	gates     []gate        // one for each global table that the task joins
	given     kafkaio.Batch // that the task has, without Records if none; the worker's
	// The records before seenEnd were on the broker at the time seenAt, of App.uptime. The worker's.
	seenEnd, seenAt int64
}

// closeQueues drops what was fetched and not processed, and takes no more.
func (s *slot) closeQueues() {
	for _, in := range s.inputs() {
		in.queue.close()
	}
}

// pause waits before a record is tried again. A task that is dropped ends it.
func (s *slot) pause(ms int64) error {
	s.endBurst()
	return backoff.Sleep(s.abortCtx, time.Duration(ms)*time.Millisecond)
}

// endBurst lets the lane send the results so far.
func (s *slot) endBurst() {
	if s.burst != nil {
		s.burst.EndBurst()
		s.burst = nil
	}
}

// offer tells the worker that there is something to do, unless it knows.
func (s *slot) offer() {
	if s.listed.CompareAndSwap(false, true) {
		s.worker().offer(s)
	}
}

func (a *App) newSlot(id assign.TaskID, sub *plan.Sub) *slot {
	s := &slot{
		id: id, sub: sub, feeds: sub.IsAwaited(), sorts: sub.ReadsHops() || len(sub.HopTimers()) > 0, traffic: a.dropLog.traffic[sub.Name],
		have:     map[kafkaio.Partition]bool{},
		released: make(chan struct{}),
		sought:   make(chan struct{}),
		closed:   make(chan struct{}),
		home:     a.leastLoaded(),
		stores:   taskstore.NewSet(&a.stores, id, sub),
	}
	known := a.topics.Load()
	for _, topic := range known.Needed(sub) {
		if id.Partition < known.Base[topic] {
			s.need = append(s.need, kafkaio.Partition{Topic: topic, Num: id.Partition})
		}
	}
	s.ctx, s.cancel = context.WithCancel(a.hard)
	s.streamTime.Store(plan.NoTime)
	s.abortCtx, s.abort = context.WithCancel(a.hard)
	s.pool = newPool(s)
	s.runsOn.Store(s.home)
	s.home.load++
	return s
}

// inputs are the partitions that the task reads. The map is not changed.
func (s *slot) inputs() map[kafkaio.Partition]*progress {
	if ins := s.ins.Load(); ins != nil {
		return *ins
	}
	return nil
}

// newInputs makes inputs of partitions, of which nothing is known yet.
func (a *App) newInputs(s *slot, parts []kafkaio.Partition) map[kafkaio.Partition]*progress {
	inputs := make(map[kafkaio.Partition]*progress, len(parts))
	limit := a.queueBytes(len(s.inputs()) + len(parts))
	for _, p := range parts {
		in := &progress{internal: a.topics.Load().Internal[p.Topic], gates: a.globals.gatesOf(s.sub)}
		in.position.Store(-1)
		in.committed.Store(-1)
		in.end.Store(-1)
		in.fetched.Store(-1)
		in.queue = &queue{pressure: a.pressure, memory: a.memory, flow: a.member, input: p, limit: limit}
		inputs[p] = in
	}
	return inputs
}

// matches are the topics of patterns among the task's inputs.
func (s *slot) matches() plan.Matches {
	m := plan.Matches{}
	for _, n := range s.sub.Sources {
		if n.Pattern == nil || m[n.Pattern.Expr] != nil {
			continue
		}
		for p, in := range s.inputs() {
			if n.Pattern.Matches(p.Topic) && !in.internal {
				m[n.Pattern.Expr] = append(m[n.Pattern.Expr], p.Topic)
			}
		}
	}
	return m
}

// leastLoaded picks the worker with the fewest tasks. Under App.mu.
func (a *App) leastLoaded() *worker {
	return slices.MinFunc(a.workers, func(x, y *worker) int { return x.load - y.load })
}

// assigned implements kafkaio.MemberConfig.Assigned.
func (a *App) assigned(parts []kafkaio.Partition) {
	<-a.joined // the member is known from here on
	a.mu.Lock()
	a.inGroup = true
	known := a.topics.Load()
	for _, p := range parts {
		switch {
		case a.closing:
		case known.Has(p):
			a.attach(p, 0, false)
		default: // the leader has seen the topic grow first: the watcher says whether it may
			a.unknown = append(a.unknown, p)
			a.checkTopicsNow()
		}
	}
	a.begin()
	a.standbys.Update()
	a.mu.Unlock()
	a.refresh()
}

// attach gives a partition to its task, which begin lets go on. One that comes back,
// perhaps after a delay, has its inputs fetched again from where it stands: what was
// fetched for its last slot is gone. Under App.mu.
func (a *App) attach(p kafkaio.Partition, delay time.Duration, back bool) {
	sub := a.topics.Load().Subs[p.Topic]
	if sub == nil {
		return
	}
	id := assign.TaskID{Sub: sub.Name, Partition: p.Num}
	s := a.slots[id]
	if s == nil {
		s = a.newSlot(id, sub)
		s.delay, s.rewind, s.rewinding = delay, back, back
		a.slots[id] = s
	}
	s.have[p] = true
	a.owners[p] = s
	if s.phase != waiting {
		s.late = append(s.late, p)
	}
}

// detach takes partitions away and returns the tasks that lose any. What such a
// task keeps waits in a new slot. Under App.mu.
func (a *App) detach(parts []kafkaio.Partition) []*slot {
	var gone []*slot
	a.unknown = slices.DeleteFunc(a.unknown, func(p kafkaio.Partition) bool { return slices.Contains(parts, p) })
	for _, p := range parts {
		s := a.owners[p]
		if s == nil {
			continue
		}
		delete(a.owners, p)
		delete(a.starts.of, p)
		delete(s.have, p)
		if !slices.Contains(gone, s) {
			gone = append(gone, s)
		}
	}
	for _, s := range gone {
		a.forget(s)
		for p := range s.have {
			a.member.Pause(p)
			a.attach(p, s.delay, true)
		}
	}
	a.begin()
	return gone
}

// forget makes room for another slot of the same task, which will wait until the
// stores of this one are closed. Under App.mu.
func (a *App) forget(s *slot) {
	if a.slots[s.id] != s {
		return
	}
	delete(a.slots, s.id)
	a.ended[s.id] = s.closed
	s.home.load--
}

// revoked implements kafkaio.MemberConfig.Revoked: it returns when the tasks are
// committed and released.
func (a *App) revoked(parts []kafkaio.Partition) {
	a.mu.Lock()
	gone := a.detach(parts)
	for _, s := range gone {
		a.end(s, false)
	}
	a.mu.Unlock()
	a.refresh()
	began := time.Now()
	limit := time.NewTimer(a.cfg.RebalanceTimeout * 4 / 5)
	defer limit.Stop()
	for _, s := range gone {
		select {
		case <-s.released:
			continue
		case <-a.hard.Done():
			return
		case <-limit.C:
			a.log.Warn("tasks could not be committed before the rebalance ended: they are dropped",
				"tasks", len(gone), "bound", a.cfg.RebalanceTimeout*4/5)
		}
		a.dropAll(gone)
		return
	}
	if len(gone) > 0 {
		a.log.Info("tasks are given up", "tasks", len(gone), "took", time.Since(began))
	}
}

// lost implements kafkaio.MemberConfig.Lost.
func (a *App) lost(parts []kafkaio.Partition) {
	a.mu.Lock()
	gone := a.detach(parts)
	a.mu.Unlock()
	if len(gone) > 0 {
		a.log.Warn("partitions are lost: their tasks are dropped, and go on from the last commit",
			"tasks", len(gone), "uncommitted", uncommitted(gone))
	}
	a.dropAll(gone)
	a.refresh()
	a.checkTopicsNow() // the broker may have lost topics as well
}

// end starts the end of a slot, with a commit or without. Under App.mu.
func (a *App) end(s *slot, drop bool) {
	was := s.phase
	s.phase = ending
	if drop {
		s.abort()
	}
	s.closeQueues()
	s.cancel()
	switch was {
	case waiting:
		s.abort()
		close(s.released)
		close(s.closed)
	case restoring: // startTask sees it
	case running, ending:
		if s.given {
			w := s.worker()
			w.do(func() { w.end(s, drop) })
		}
	}
}

// tasks lists the slots in order of their ids. Under App.mu.
func (a *App) tasks() []*slot {
	return slices.SortedFunc(maps.Values(a.slots), func(x, y *slot) int { return compareID(x.id, y.id) })
}
