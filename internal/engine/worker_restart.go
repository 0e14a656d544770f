// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// restartBackoff is the wait before failed tasks restart.
var restartBackoff = backoff.Exponential{First: time.Second, Max: 30 * time.Second}

// failuresResetAfter is the time without a failure after which the backoff starts over.
const failuresResetAfter = 2 * time.Minute

// fail handles an error on the worker's goroutine: it restarts the worker's tasks, or ends the App.
func (w *worker) fail(err error) {
	if w.out.isCut() { // the producer was closed on purpose, and worker.renew restarts the tasks
		for _, t := range w.tasks {
			t.discard()
		}
		return
	}
	restarts := w.app.cfg.OnFailure == RestartTasks || kafkaio.Renewable(err) ||
		errors.Is(err, errReplayFails) || errors.Is(err, schemabinding.ErrUnavailable)
	if !restarts || !retryable(err) {
		for _, t := range w.tasks {
			t.discard()
		}
		w.app.fail(err)
		return
	}
	if w.failure != nil {
		return
	}
	w.failure = err
	for _, t := range w.tasks {
		t.discard()
	}
	if w.inFlight == nil { // otherwise finishCommit restarts the tasks
		w.restart()
	}
}

// retryable reports whether restarting the tasks may fix an error.
func retryable(err error) bool {
	for _, ends := range []error{
		kafkaio.ErrFenced, kafkaio.ErrClosed, context.Canceled,
		ErrOffsetsLost, ErrNotCommitted, ErrInputDeleted, task.ErrExpiredResult, ErrTopicDeleted, ending.ErrFinished,
	} {
		if errors.Is(err, ends) {
			return false
		}
	}
	_, changed := errors.AsType[*StoreChangedError](err)
	return !changed
}

// restart restarts the worker's tasks from the last commit, with a new producer.
func (w *worker) restart() {
	err := w.failure
	w.failure = nil
	if kafkaio.Renewable(err) && !errors.Is(err, kafkaio.ErrGivenAway) {
		w.lengthenTransactions()
	}
	if !w.out.replace() {
		w.app.fail(err)
		return
	}
	if errors.Is(err, kafkaio.ErrGivenAway) { // a normal rebalance, so no backoff
		w.app.log.Info("an open transaction is dropped: the group has assigned some of its partitions to another instance", "tasks", len(w.tasks))
		w.startAgain(0)
		return
	}
	delay := w.restartDelay.next(time.Now())
	w.app.workers.spreadForFailure(time.Now())
	w.app.stats.restarts.Add(1)
	level := slog.LevelError
	if kafkaio.Renewable(err) { // nothing is wrong with the program or its records
		level = slog.LevelWarn
	}
	w.app.log.Log(w.app.hard, level, "tasks have failed and are started again from the last commit", "tasks", len(w.tasks), "after", delay, "err", err)
	w.startAgain(delay)
}

// A restartDelay counts the consecutive failures of a worker's tasks.
type restartDelay struct {
	failures    int
	lastFailure time.Time
}

// next counts a failure, and returns how long the tasks wait before they restart.
func (b *restartDelay) next(now time.Time) time.Duration {
	if now.Sub(b.lastFailure) > failuresResetAfter {
		b.failures = 0
	}
	b.failures++
	b.lastFailure = now
	return restartBackoff.Delay(b.failures)
}

// startAgain restarts each of the worker's tasks after the given delay.
func (w *worker) startAgain(delay time.Duration) {
	for _, t := range slices.Clone(w.tasks) {
		t.discard()
		w.app.tasks.replace(t, delay)
		if !isClosed(t.released) {
			w.finish(t)
		}
	}
	w.app.updateState()
}

// renew is called after workerProducer.cutOff has closed the producer. It opens a new producer, and restarts the
// worker's remaining tasks from the last commit.
func (w *worker) renew() {
	w.failure = nil
	w.mu.Lock()
	w.out.cut = false
	w.mu.Unlock()
	if w.out.replace() {
		w.startAgain(0)
	}
}
