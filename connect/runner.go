// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connect/internal/group"
	"github.com/millrace/millrace/connect/internal/table"
	"github.com/millrace/millrace/internal/app/options"
	"github.com/millrace/millrace/internal/kafka/connectstatus"
	"github.com/millrace/millrace/internal/sys/backoff"
)

const (
	firstRetryDelay = 100 * time.Millisecond
	// recovery is how long a restarted task must run before its status changes from failed to running. If the task
	// commits records before then, its status changes at once.
	recovery = 5 * time.Second
	// maxTraceBytes limits the length of the error text in a status.
	maxTraceBytes = 16 << 10
)

// errDropped stops the tasks of a worker that was removed from its group. Other workers may already run them.
var errDropped = fmt.Errorf("the worker was removed from its group: %w", context.Canceled)

// A runner runs one task on this worker, and restarts it after each failure until it is stopped.
type runner struct {
	w    *Worker
	task group.Task
	def  *definition
	log  *slog.Logger

	ctx  context.Context
	stop context.CancelCauseFunc

	records, rejected, filtered, commits, lag atomic.Int64

	mu       sync.Mutex
	status   connectstatus.Task
	failures int                  // the number of failures since the last commit of records
	reported map[string]time.Time // for each topic, when the task last reported that it uses the topic
}

func newRunner(ctx context.Context, w *Worker, task group.Task, d *definition) *runner {
	r := &runner{
		w: w, task: task, def: d, log: w.log.With("connector", task.Connector, "task", task.Index), reported: map[string]time.Time{},
		status: connectstatus.Task{
			Connector: task.Connector, ID: task.Index, Type: string(d.plugin.Kind()), Class: d.plugin.Class(), Worker: w.cfg.ID, State: connectstatus.Running,
		},
	}
	r.ctx, r.stop = context.WithCancelCause(ctx)
	return r
}

func (r *runner) run() {
	defer r.ended()
	r.log.Info("task started")
	r.updateStatus(func(s *connectstatus.Task) { s.State = connectstatus.Running })
	for {
		began := time.Now()
		longest, err := r.attempt()
		switch {
		case r.ctx.Err() != nil:
			if err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, errOutdated) && !r.dropped() {
				r.log.Warn("the task has not stopped cleanly", "err", err)
			}
			return
		case err == nil:
			r.log.Info("the source is exhausted", "records", r.records.Load())
			r.updateStatus(func(s *connectstatus.Task) {
				s.State, s.Finished, s.Trace, s.RetryAt = connectstatus.Running, true, "", 0
			})
			<-r.ctx.Done()
			return
		}
		pause := firstRetryDelay
		if !errors.Is(err, errOutdated) && !errors.Is(err, errUndivided) {
			pause = r.failed(err, time.Since(began), longest)
		}
		if backoff.Sleep(r.ctx, pause) != nil {
			return
		}
	}
}

// attempt runs the task once. It also returns the maximum backoff before the next attempt.
func (r *runner) attempt() (longest time.Duration, err error) {
	c, err := r.def.build()
	if err != nil {
		return time.Minute, err
	}
	if c.Tasks != r.def.tasks {
		return time.Minute, fmt.Errorf("the connector now wants %d tasks in place of %d: restart its workers", c.Tasks, r.def.tasks)
	}
	// This context outlives a stop request for a while, so that the last commit can finish.
	hard, cancel := context.WithCancel(context.WithoutCancel(r.ctx))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { r.watch(hard, cancel) })
	err = guarded(func() error {
		if c.Source != nil {
			return r.runSource(hard, c)
		}
		return r.runSink(hard, c)
	})
	return c.settings.MaxRetryDelay, options.Hide(err, c.secrets)
}

// watch marks the task as recovered once the attempt has run long enough. It calls the function cutOff if the attempt
// takes too long to stop.
func (r *runner) watch(hard context.Context, cutOff func()) {
	lasted := time.NewTimer(recovery)
	defer lasted.Stop()
	for {
		select {
		case <-lasted.C:
			r.recovered()
		case <-r.ctx.Done():
			if !r.dropped() {
				_ = backoff.Sleep(hard, shutdownTimeout) // an error only means that the attempt has ended
			}
			cutOff()
			return
		case <-hard.Done():
			return
		}
	}
}

// dropped reports whether the task was stopped because another worker may be running it, or because this worker has
// failed.
func (r *runner) dropped() bool {
	cause := context.Cause(r.ctx)
	return cause != nil && (errors.Is(cause, errDropped) || !errors.Is(cause, context.Canceled))
}

// guarded turns a connector's panic into an error.
func guarded(fn func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	return fn()
}

// newTask returns the Task that is passed to the connector.
func (r *runner) newTask(reject func(Record, error) error) *Task {
	return &Task{Connector: r.task.Connector, Index: r.task.Index, Count: r.def.tasks, Log: r.log, Reject: reject, TopicID: r.w.topicID}
}

func (w *Worker) topicID(ctx context.Context, name string) (string, error) {
	found, err := w.cluster.Topics(ctx, name)
	if id := found[name].ID; id != [16]byte{} {
		return hex.EncodeToString(id[:]), err
	}
	return "", err
}

// failed records a failure, and returns the backoff before the next attempt.
func (r *runner) failed(err error, lasted, longest time.Duration) (pause time.Duration) {
	r.updateStatus(func(s *connectstatus.Task) {
		if lasted > longest {
			r.failures = 0
		}
		r.failures++
		pause = backoff.Exponential{First: firstRetryDelay, Max: longest}.Delay(r.failures)
		text := err.Error()
		s.State, s.Trace, s.RetryAt = connectstatus.Failed, text[:min(len(text), maxTraceBytes)], time.Now().Add(pause).UnixMilli()
		s.Restarts++
		s.Resumed = false
	})
	r.log.Error("the task has failed and will be restarted", "err", err, "in", pause)
	return pause
}

// committed records a commit of n records that were read from or written to topics.
func (r *runner) committed(n int64, topics map[string]bool) {
	r.records.Add(n)
	r.commits.Add(1)
	// An empty commit is no sign of recovery: a task that keeps failing on one record may make one each time.
	if n == 0 {
		return
	}
	r.recovered()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures = 0
	for name := range topics {
		if time.Since(r.reported[name]) > topicsInterval {
			r.reported[name] = time.Now()
			r.post(topicKey(r.task.Connector)+name, struct{}{})
		}
	}
	clear(topics)
}

func (r *runner) recovered() {
	if r.current().State == connectstatus.Failed {
		r.log.Info("the task has recovered")
		r.updateStatus(func(s *connectstatus.Task) { s.State, s.Trace, s.RetryAt = connectstatus.Running, "", 0 })
	}
}

// ended publishes that the task has stopped on this worker. It publishes nothing if another worker may already be
// running the task.
func (r *runner) ended() {
	r.log.Info("task stopped")
	switch d := r.w.catalog.all()[r.task.Connector]; {
	case r.dropped():
	case d == nil || r.task.Index >= d.tasks:
		r.w.statuses.Post(table.Entry{Key: connectstatus.Key(r.task.Connector, r.task.Index)}, r.logPostError)
	default:
		r.updateStatus(func(s *connectstatus.Task) {
			if s.State, s.Trace, s.RetryAt = connectstatus.State(d.target), "", 0; d.target == Running {
				s.State = connectstatus.Unassigned
			}
		})
	}
}

// updateStatus changes the task's status and publishes it.
func (r *runner) updateStatus(change func(*connectstatus.Task)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.status)
	r.status.Records, r.status.Rejected = r.records.Load(), r.rejected.Load()
	r.post(connectstatus.Key(r.task.Connector, r.task.Index), r.status)
}

func (r *runner) post(key string, value any) {
	r.w.statuses.Post(table.Entry{Key: key, Value: encode(value)}, r.logPostError)
}

func (r *runner) logPostError(err error) {
	r.log.Warn("cannot publish the task's status to the other workers", "err", err)
}

func (r *runner) current() connectstatus.Task {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.status
	s.Records, s.Rejected = r.records.Load(), r.rejected.Load()
	return s
}

// encode returns v as JSON. v must consist of strings, numbers, maps and structs.
func encode(v any) []byte {
	text, _ := json.Marshal(v) // these always encode
	return text
}
