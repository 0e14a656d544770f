// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// startTask makes a task ready and gives it to its worker: it waits until the stores
// of the last holder of the task are closed, opens them, restores them, and lets
// the inputs flow.
func (a *App) startTask(s *slot, before chan struct{}) {
	err := a.prepare(s, before)
	if err == nil && s.rewind {
		err = a.rewind(s)
	}
	err = a.explain(s.ctx, err)
	a.mu.Lock()
	stopped := s.phase == ending
	if err == nil && !stopped {
		s.phase, s.given = running, true
		a.begun(s)
		s.do(func(w *worker) { w.start(s) })
		a.member.Resume(slices.Collect(maps.Keys(s.inputs()))...)
		a.begin() // what came for it meanwhile
		a.life.set(a.stateNow())
		a.mu.Unlock()
		a.wakeWaiting()
		return
	}
	a.mu.Unlock()
	fails := err != nil && !stopped && a.hard.Err() == nil
	if fails && a.cfg.OnFailure == RestartTasks && retryable(err) {
		a.prepareAgain(s, err)
		fails = false
	}
	a.mu.Lock()
	s.phase = ending
	a.mu.Unlock()
	close(s.released)
	a.closeSlot(s)
	if fails {
		a.fail(fmt.Errorf("task %s: %w", s.id, err))
	}
}

// prepareAgain has a task that could not be made ready tried again, after a wait that doubles.
func (a *App) prepareAgain(s *slot, err error) {
	delay := restartBackoff.After(s.delay)
	a.restarts.Add(1)
	a.log.Error("a task could not be made ready, and is tried again", "task", s.id, "after", delay, "err", err)
	a.again(s, delay)
}

func (a *App) prepare(s *slot, before chan struct{}) error {
	if before != nil {
		select {
		case <-before:
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
	}
	if s.delay > 0 {
		if err := backoff.Sleep(s.ctx, s.delay); err != nil {
			return err
		}
	}
	if err := s.takePlace(a.openings); err != nil {
		return err
	}
	defer s.leavePlace()
	if s.failedOn != nil {
		if err := s.failedOn.begin(s.ctx); err != nil {
			return err
		}
	}
	err := s.worker().begin(s.ctx)
	if err != nil {
		return err
	}
	if s.origins, err = a.locate(s.ctx, s, s.inputs()); err != nil {
		return err
	}
	s.kept = map[string]taskstore.InputPosition{}
	for topic, at := range s.origins {
		s.kept[topic] = taskstore.InputPosition{TopicID: a.topics.Load().Topics[topic].ID, Position: kafkaio.Position{Offset: at.Offset, Epoch: at.Epoch, Metadata: at.Metadata}}
	}
	if err := a.findWitnesses(s); err != nil {
		return err
	}
	if err := a.openStores(s); err != nil {
		return err
	}
	s.task, err = task.New(task.Config{
		App: a.plan.App, Sub: s.sub, Partition: s.id.Partition, Matches: s.matches(), Stores: s.stores.Cores(), Out: laneOutputs{a, s},
		Backlogs: a.backlogsOf(s), Start: s.origins, Now: time.Now().UnixMilli(), Pool: s.pool, Retention: a.retentions(s.ctx),
		MaxAhead: a.cfg.MaxAhead.Milliseconds(), MaxIdle: a.cfg.maxIdle(), SourceIdleness: a.cfg.SourceIdleness.Milliseconds(),
		ConfirmEvery: confirmEvery.Milliseconds(), EmitInterval: a.cfg.EmitInterval.Milliseconds(), Portion: a.portionRows(),
		Keys: a.keyRule, Space: a.memory.hops.Load(),
		Global: a.globals.store, Times: a.times, Trace: a.cfg.Trace, Interceptors: a.cfg.Interceptors, Retrying: a.retrying(),
		Policies: a.cfg.Policies, Pause: s.pause, Report: func(e *task.RecordError) { s.failures.report(a.log, e) },
	})
	return err
}

// openStores opens the bases of a task and brings them up to the end of their
// changelogs. Bases that do not fit are set aside, the whole folder of the task,
// and built again from the start.
func (a *App) openStores(s *slot) error {
	if len(s.sub.Stores) == 0 {
		return nil
	}
	for try := 0; ; try++ {
		err := a.tryOpen(s)
		rebuild, ok := errors.AsType[*taskstore.RebuildError](err)
		if !ok || try > 0 {
			return err
		}
		if err := s.stores.Close(s.discarded); err != nil {
			a.log.Debug("close stores that are set aside", "task", s.id, "err", err)
		}
		a.log.Warn("the task's state is set aside and rebuilt from its changelogs", "task", s.id, "path", a.stores.TaskDir(s.id), "cause", rebuild.Cause)
		if err := s.stores.SetAside(rebuild.Cause); err != nil {
			return fmt.Errorf("set state aside: %w", err)
		}
	}
}

func (a *App) tryOpen(s *slot) error {
	s.ahead = map[kafkaio.Partition]int64{}
	s.stores.Progress.Reset()
	if !a.standbys.HandOver(s.stores, s.closed) {
		if err := s.stores.Open(); err != nil {
			return err
		}
	}
	ranges, err := s.stores.Locate(s.ctx, s.origins)
	if err != nil {
		return err
	}
	stale, err := a.awaitRestore(s)
	if err == nil && stale {
		ranges, err = s.stores.Locate(s.ctx, s.origins)
	}
	if err != nil {
		return err
	}
	changed, err := a.checkForms(s, ranges)
	if err != nil {
		return err
	}
	opts := taskstore.RestoreOptions{
		Check: func(o *taskstore.Store, recs []plan.Raw) error { return a.checkRestored(s, o, recs) },
		Done:  s.noteAhead,
	}
	if s.place == a.openings {
		opts.ReadBytes = a.memory.openingRead
	}
	if err := s.stores.Restore(s.ctx, ranges, opts); err != nil {
		return err
	}
	return a.commitForms(s, changed)
}

// closeSlot closes a task's stores, when no worker has it any more.
func (a *App) closeSlot(s *slot) {
	defer close(s.closed)
	a.noteDormant(s.stores)
	s.abort()
	s.pool.join()
	if s.task != nil {
		s.task.Close()
	}
	s.failures.tell(a.log, time.Now(), true)
	err := s.stores.Close(s.discarded)
	a.wakeWaiting()
	if err != nil {
		a.log.Warn("the task's state was not closed well: what is missing is restored later", "task", s.id, "err", err)
	}
}
