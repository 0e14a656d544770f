// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// restartBackoff is the wait before tasks are started again.
var restartBackoff = backoff.Exponential{First: time.Second, Max: 30 * time.Second}

// calm is the time without a failure after which the backoff starts over.
const calm = 2 * time.Minute

// failed ends what an error ends: the worker's tasks, which are started again, or the
// App.
func (w *worker) failed(err error) {
	if w.isCut() { // renew follows
		for _, s := range w.slots {
			w.discard(s)
		}
		return
	}
	if w.app.cfg.OnFailure != RestartTasks && !kafkaio.Renewable(err) && !errors.Is(err, errReplayFails) && !errors.Is(err, schemabinding.ErrUnavailable) || !retryable(err) {
		for _, s := range w.slots {
			w.discard(s)
		}
		w.app.fail(err)
		return
	}
	if w.failure != nil {
		return
	}
	w.failure = err
	for _, s := range w.slots {
		w.discard(s)
	}
	if w.inFlight == nil { // else finishCommit goes on
		w.restart()
	}
}

// retryable tells whether a failure may be over when the tasks are started again.
func retryable(err error) bool {
	for _, ends := range []error{kafkaio.ErrFenced, kafkaio.ErrClosed, context.Canceled, ErrOffsetsLost, ErrNotCommitted, ErrInputDeleted, task.ErrExpiredResult, ErrTopicDeleted} {
		if errors.Is(err, ends) {
			return false
		}
	}
	_, changed := errors.AsType[*StoreChangedError](err)
	return !changed
}

// restart starts the tasks again from the last commit, in a lane of their own.
func (w *worker) restart() {
	err := w.failure
	w.failure = nil
	if kafkaio.Renewable(err) && !errors.Is(err, kafkaio.ErrGivenAway) {
		w.lengthenTransactions()
	}
	if !w.newLane() {
		w.app.fail(err)
		return
	}
	if errors.Is(err, kafkaio.ErrGivenAway) { // by a rebalance, which delays nothing else
		w.app.log.Info("an open transaction is dropped: the group has given partitions in it to another instance", "tasks", len(w.slots))
		w.startAgain(0)
		return
	}
	delay := w.restartDelay(time.Now())
	w.app.spreadForFailure(time.Now())
	w.app.restarts.Add(1)
	level := slog.LevelError
	if kafkaio.Renewable(err) { // nothing is wrong with the program or its records
		level = slog.LevelWarn
	}
	w.app.log.Log(w.app.hard, level, "tasks have failed and are started again from the last commit", "tasks", len(w.slots), "after", delay, "err", err)
	w.startAgain(delay)
}

// restartDelay counts a failure at the time now, and returns how long its tasks wait.
func (w *worker) restartDelay(now time.Time) time.Duration {
	if now.Sub(w.lastFailure) > calm {
		w.failures = 0
	}
	w.failures++
	w.lastFailure = now
	return restartBackoff.Delay(w.failures)
}

// startAgain puts new tasks in the place of the worker's.
func (w *worker) startAgain(delay time.Duration) {
	for _, s := range slices.Clone(w.slots) {
		w.discard(s)
		w.app.again(s, delay)
		if !isClosed(s.released) {
			w.finish(s)
		}
	}
	w.app.refresh()
}

// newLane replaces a lane that may have failed. false: the App is closing.
func (w *worker) newLane() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.laneClosed {
		return false
	}
	w.lane.Close()
	replaced := w.opened
	w.openLane()
	close(replaced)
	return true
}

func (w *worker) closeLane() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.laneClosed = true
	w.lane.Close()
}

// again puts a new slot in place of one that has failed, unless that is ending anyway.
func (a *App) again(s *slot, delay time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closing || s.phase == ending || a.slots[s.id] != s {
		return
	}
	parts := slices.Collect(maps.Keys(s.have))
	a.forget(s)
	s.phase = ending
	s.abort()
	s.closeQueues()
	a.member.Pause(parts...)
	for _, p := range parts {
		delete(a.owners, p)
	}
	for _, p := range parts {
		a.attach(p, delay, true)
	}
	if next := a.slots[s.id]; next != nil {
		if next.failedOn = s.failedOn; s.given {
			next.failedOn = s.worker()
		}
	}
	a.begin()
}

// rewind has the inputs of a task that comes back fetched from where it stands.
func (a *App) rewind(s *slot) error {
	a.mu.Lock()
	a.seeks = append(a.seeks, s)
	if a.poke != nil {
		a.poke()
	}
	a.mu.Unlock()
	select {
	case <-s.sought:
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

// seek does what rewind asks for, in the fetch loop: all that was fetched before is
// delivered, and nobody takes partitions away.
func (a *App) seek() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range a.seeks {
		to := map[kafkaio.Partition]int64{}
		for p, in := range s.inputs() {
			if a.owners[p] == s {
				to[p] = in.position.Load()
			}
		}
		a.member.Seek(to)
		s.rewinding = false
		close(s.sought)
	}
	a.seeks = nil
}
