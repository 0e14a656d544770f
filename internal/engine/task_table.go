// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
)

// A taskTable holds the tasks that are assigned to this instance, and starts and ends them as the group assigns and
// revokes partitions. Each start or restart of a task is a "run", with its own assignedTask. App.mu guards the fields.
type taskTable struct {
	app    *App
	byID   map[assign.TaskID]*assignedTask
	owners map[kafkaio.Partition]*assignedTask
	// dormant holds the changelog positions of tasks whose stores are closed but still on disk: see assign.Copy.
	dormant map[assign.TaskID]int64
	// ended holds a channel for each task that has run here. It is closed once the last run has closed its stores.
	ended map[assign.TaskID]chan struct{}
	// unknown lists assigned partitions that this instance has not seen in the topic metadata yet.
	unknown []kafkaio.Partition
	started startLog
}

// sorted returns the tasks in order of their ids. The caller holds App.mu.
func (tt *taskTable) sorted() []*assignedTask {
	return slices.SortedFunc(maps.Values(tt.byID), func(x, y *assignedTask) int { return compareID(x.id, y.id) })
}

func (tt *taskTable) newTask(id assign.TaskID, sub *plan.Sub) *assignedTask {
	a := tt.app
	t := &assignedTask{
		app: a, id: id, sub: sub,
		feedsWatermarks: sub.IsAwaited(),
		needsWatermarks: sub.ReadsHops() || len(sub.HopTimers()) > 0,
		subRecords:      a.dropLog.counts[sub.Name],
		released:        make(chan struct{}),
		closed:          make(chan struct{}),
		home:            a.workers.leastLoaded(),
		stores:          taskstore.NewSet(&a.stores, id, sub),

		taskAssignment: taskAssignment{partitions: map[kafkaio.Partition]bool{}},
		taskStartup:    taskStartup{rewound: make(chan struct{})},
	}
	known := a.topics.Load()
	for _, topic := range known.Needed(sub) {
		if id.Partition < known.Base[topic] {
			t.required = append(t.required, kafkaio.Partition{Topic: topic, Num: id.Partition})
		}
	}
	t.ctx, t.cancel = context.WithCancel(a.hard)
	t.streamTime.Store(plan.NoTime)
	t.abortCtx, t.abort = context.WithCancel(a.hard)
	t.pool = newCallPool(t)
	t.runsOn.Store(t.home)
	t.home.load++
	return t
}

// assigned implements kafkaio.MemberConfig.Assigned.
func (tt *taskTable) assigned(parts []kafkaio.Partition) {
	a := tt.app
	<-a.joined // App.member is set from here on
	a.mu.Lock()
	a.inGroup = true
	known := a.topics.Load()
	for _, p := range parts {
		switch {
		case a.closing:
		case known.Has(p):
			tt.attach(p, 0, false)
		default: // the group leader saw the topic grow first; the watcher checks whether the application allows that
			tt.unknown = append(tt.unknown, p)
			a.watcher.checkNow()
		}
	}
	tt.advance()
	a.standbys.Update()
	a.mu.Unlock()
	a.updateState()
}

// attach adds a partition to its task, and creates the task if needed. The method advance starts it later, after the
// given delay. If restart is set, the task fetches its inputs again, because the batches of the previous run are gone.
// The caller holds App.mu.
func (tt *taskTable) attach(p kafkaio.Partition, delay time.Duration, restart bool) {
	sub := tt.app.topics.Load().Subs[p.Topic]
	if sub == nil {
		return
	}
	id := assign.TaskID{Sub: sub.Name, Partition: p.Num}
	t := tt.byID[id]
	if t == nil {
		t = tt.newTask(id, sub)
		t.delay, t.rewind, t.rewinding = delay, restart, restart
		tt.byID[id] = t
	}
	t.partitions[p] = true
	tt.owners[p] = t
	if t.phase != waiting {
		t.late = append(t.late, p)
	}
}

// advance starts each waiting task that has all its required partitions. It also gives running tasks the partitions
// that were attached since their start. It is called once all partitions of an assignment are attached. The caller
// holds App.mu.
func (tt *taskTable) advance() {
	a := tt.app
	if a.closing {
		return
	}
	for _, t := range tt.byID {
		switch {
		case t.phase == waiting && t.hasRequired():
			t.phase = restoring
			tt.started.noteStarting()
			ins := t.newInputs(t.partitionList())
			t.ins.Store(&ins)
			before := tt.ended[t.id]
			a.wg.Go(func() { a.starter.start(t, before) })
		case t.phase == running && len(t.late) > 0:
			ins := t.newInputs(t.late)
			t.late = nil
			a.wg.Go(func() { a.starter.addInputs(t, ins) })
		}
	}
}

// detach removes partitions, and returns the tasks that lose any. If such a task keeps other partitions, they are
// attached to a new run of it. The caller holds App.mu.
func (tt *taskTable) detach(parts []kafkaio.Partition) []*assignedTask {
	var gone []*assignedTask
	tt.unknown = slices.DeleteFunc(tt.unknown, func(p kafkaio.Partition) bool { return slices.Contains(parts, p) })
	for _, p := range parts {
		t := tt.owners[p]
		if t == nil {
			continue
		}
		delete(tt.owners, p)
		delete(tt.app.offsets.known, p)
		delete(t.partitions, p)
		if !slices.Contains(gone, t) {
			gone = append(gone, t)
		}
	}
	for _, t := range gone {
		tt.forget(t)
		for p := range t.partitions {
			tt.app.member.Pause(p)
			tt.attach(p, t.delay, true)
		}
	}
	tt.advance()
	return gone
}

// forget removes a task from the table. Its next run will wait until the stores of this one are closed. The caller
// holds App.mu.
func (tt *taskTable) forget(t *assignedTask) {
	if tt.byID[t.id] != t {
		return
	}
	delete(tt.byID, t.id)
	tt.ended[t.id] = t.closed
	t.home.load--
}

// revoked implements kafkaio.MemberConfig.Revoked. It returns when the tasks are committed and released.
func (tt *taskTable) revoked(parts []kafkaio.Partition) {
	a := tt.app
	a.mu.Lock()
	gone := tt.detach(parts)
	for _, t := range gone {
		tt.end(t, false)
	}
	a.mu.Unlock()
	a.updateState()
	began := time.Now()
	limit := time.NewTimer(a.cfg.RebalanceTimeout * 4 / 5)
	defer limit.Stop()
	for _, t := range gone {
		select {
		case <-t.released:
			continue
		case <-a.hard.Done():
			return
		case <-limit.C:
			a.log.Warn("tasks could not be committed before the rebalance ended: they are dropped",
				"tasks", len(gone), "bound", a.cfg.RebalanceTimeout*4/5)
		}
		tt.dropAll(gone)
		return
	}
	if len(gone) > 0 {
		a.log.Info("tasks are revoked", "tasks", len(gone), "took", time.Since(began))
	}
}

// lost implements kafkaio.MemberConfig.Lost.
func (tt *taskTable) lost(parts []kafkaio.Partition) {
	a := tt.app
	a.mu.Lock()
	gone := tt.detach(parts)
	a.mu.Unlock()
	if len(gone) > 0 {
		a.log.Warn("partitions are lost: their tasks are dropped, and resume from the last commit",
			"tasks", len(gone), "uncommitted", uncommitted(gone))
	}
	tt.dropAll(gone)
	a.updateState()
	a.watcher.checkNow() // the broker may have lost topics as well
}

// end begins to end a task. The task commits first, unless drop is set. The caller holds App.mu.
func (tt *taskTable) end(t *assignedTask, drop bool) {
	was := t.phase
	t.phase = releasing
	if drop {
		t.abort()
	}
	t.closeQueues()
	t.cancel()
	switch was {
	case waiting:
		t.abort()
		close(t.released)
		close(t.closed)
	case restoring: // taskStarter.start notices the new phase and ends the task
	case running, releasing:
		if t.handedOver {
			w := t.worker()
			w.do(func() { w.end(t, drop) })
		}
	}
}

// findDormant records the tasks whose state is on disk.
func (tt *taskTable) findDormant() error {
	a := tt.app
	others, err := a.dir.OtherClusters(a.stores.ClusterID)
	if err != nil {
		return err
	}
	for _, dir := range others {
		a.log.Warn("state of this application under another cluster id is ignored: it belongs to other topics",
			"path", dir, "cluster", a.stores.ClusterID)
	}
	for _, id := range a.dir.Tasks(a.stores.ClusterID) {
		tt.dormant[id] = -1 // the position is unknown until the stores are opened
	}
	return nil
}

// noteDormant records the position of closed stores that stay on disk.
func (tt *taskTable) noteDormant(stores *taskstore.Set) {
	a := tt.app
	if a.dir.Path == "" || stores.Position() < 0 || len(stores.Sub.Stores) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	tt.dormant[stores.ID] = stores.Position()
}

// A startLog counts the tasks that have started since the last log line, so that tasks that start together share one
// line.
type startLog struct {
	tasks    int
	restored int64 // changelog records
	since    time.Time
}

// noteStarting records that a task is being prepared. The caller holds App.mu.
func (l *startLog) noteStarting() {
	if l.since.IsZero() {
		l.since = time.Now()
	}
}

// logStarted counts a started task, and logs the total once no other task is being prepared. The caller holds App.mu.
func (tt *taskTable) logStarted(t *assignedTask) {
	l := &tt.started
	l.tasks++
	l.restored += t.stores.Progress.Restored()
	for _, other := range tt.byID {
		if other.phase == restoring {
			return
		}
	}
	tt.app.log.Info("tasks have started", "tasks", l.tasks, "restored", l.restored, "took", time.Since(l.since), "all", len(tt.byID))
	*l = startLog{}
}
