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
// revokes partitions. App.mu guards its fields.
type taskTable struct {
	app    *App
	byID   map[assign.TaskID]*assignedTask
	owners map[kafkaio.Partition]*assignedTask
	// dormant holds the positions of tasks whose state is on disk: see assign.Copy.
	dormant map[assign.TaskID]int64
	// ended holds, for each task that has run here, the channel that its last run closes after its stores.
	ended map[assign.TaskID]chan struct{}
	// unknown lists partitions that the group assigned before the watcher knew of them.
	unknown []kafkaio.Partition
	started startLog
}

// sorted lists the slots in order of their ids. Under App.mu.
func (tt *taskTable) sorted() []*assignedTask {
	return slices.SortedFunc(maps.Values(tt.byID), func(x, y *assignedTask) int { return compareID(x.id, y.id) })
}

func (tt *taskTable) newTask(id assign.TaskID, sub *plan.Sub) *assignedTask {
	a := tt.app
	t := &assignedTask{
		app: a, id: id, sub: sub,
		feedsWatermarks: sub.IsAwaited(), needsWatermarks: sub.ReadsHops() || len(sub.HopTimers()) > 0, subRecords: a.dropLog.counts[sub.Name],
		released: make(chan struct{}),
		closed:   make(chan struct{}),
		home:     a.workers.leastLoaded(),
		stores:   taskstore.NewSet(&a.stores, id, sub),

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
	<-a.joined // the member is known from here on
	a.mu.Lock()
	a.inGroup = true
	known := a.topics.Load()
	for _, p := range parts {
		switch {
		case a.closing:
		case known.Has(p):
			tt.attach(p, 0, false)
		default: // the leader has seen the topic grow first: the watcher says whether it may
			tt.unknown = append(tt.unknown, p)
			a.watcher.checkNow()
		}
	}
	tt.advance()
	a.standbys.Update()
	a.mu.Unlock()
	a.updateState()
}

// attach gives a partition to its task, which begin lets go on. One that comes back,
// perhaps after a delay, has its inputs fetched again from where it stands: what was
// fetched for its last slot is gone. Under App.mu.
func (tt *taskTable) attach(p kafkaio.Partition, delay time.Duration, back bool) {
	sub := tt.app.topics.Load().Subs[p.Topic]
	if sub == nil {
		return
	}
	id := assign.TaskID{Sub: sub.Name, Partition: p.Num}
	t := tt.byID[id]
	if t == nil {
		t = tt.newTask(id, sub)
		t.delay, t.rewind, t.rewinding = delay, back, back
		tt.byID[id] = t
	}
	t.partitions[p] = true
	tt.owners[p] = t
	if t.phase != waiting {
		t.late = append(t.late, p)
	}
}

// advance has tasks go on that have got what they waited for: new ones begin when they
// have the partitions that they need, with what else they have by then, and those that
// run take up what has come since. It is called when all partitions of one assignment are
// attached. Under App.mu.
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

// detach takes partitions away and returns the tasks that lose any. What such a
// task keeps waits in a new slot. Under App.mu.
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

// forget makes room for another slot of the same task, which will wait until the
// stores of this one are closed. Under App.mu.
func (tt *taskTable) forget(t *assignedTask) {
	if tt.byID[t.id] != t {
		return
	}
	delete(tt.byID, t.id)
	tt.ended[t.id] = t.closed
	t.home.load--
}

// revoked implements kafkaio.MemberConfig.Revoked: it returns when the tasks are
// committed and released.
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
		a.log.Info("tasks are given up", "tasks", len(gone), "took", time.Since(began))
	}
}

// lost implements kafkaio.MemberConfig.Lost.
func (tt *taskTable) lost(parts []kafkaio.Partition) {
	a := tt.app
	a.mu.Lock()
	gone := tt.detach(parts)
	a.mu.Unlock()
	if len(gone) > 0 {
		a.log.Warn("partitions are lost: their tasks are dropped, and go on from the last commit",
			"tasks", len(gone), "uncommitted", uncommitted(gone))
	}
	tt.dropAll(gone)
	a.updateState()
	a.watcher.checkNow() // the broker may have lost topics as well
}

// end starts the end of a slot, with a commit or without. Under App.mu.
func (tt *taskTable) end(t *assignedTask, drop bool) {
	was := t.phase
	t.phase = ending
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
	case restoring: // startTask sees it
	case running, ending:
		if t.handedOver {
			w := t.worker()
			w.do(func() { w.end(t, drop) })
		}
	}
}

// findDormant notes the tasks whose state lies on disk.
func (tt *taskTable) findDormant() error {
	a := tt.app
	others, err := a.dir.OtherClusters(a.stores.ClusterID)
	if err != nil {
		return err
	}
	for _, dir := range others {
		a.log.Warn("state of this application under another cluster id is left aside: it belongs to other topics",
			"path", dir, "cluster", a.stores.ClusterID)
	}
	for _, id := range a.dir.Tasks(a.stores.ClusterID) {
		tt.dormant[id] = -1 // how far it is shows when it is opened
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

// startLog counts the tasks that have begun since the log told of them last: one line for all that come together.
type startLog struct {
	tasks    int
	restored int64 // changelog records
	since    time.Time
}

// noteStarting notes that a task is being made ready. Under App.mu.
func (l *startLog) noteStarting() {
	if l.since.IsZero() {
		l.since = time.Now()
	}
}

// logStarted notes that a task runs, and logs it when no other is being made ready. Under App.mu.
func (tt *taskTable) logStarted(t *assignedTask) {
	l := &tt.started
	l.tasks++
	l.restored += t.stores.Progress.Restored()
	for _, other := range tt.byID {
		if other.phase == restoring {
			return
		}
	}
	tt.app.log.Info("tasks have begun", "tasks", l.tasks, "restored", l.restored, "took", time.Since(l.since), "all", len(tt.byID))
	*l = startLog{}
}
