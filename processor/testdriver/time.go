// SPDX-License-Identifier: Apache-2.0

package testdriver

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// AdvanceWallClock advances the wall clock and fires the wall-clock timers that are due. A repeating timer fires at
// most once. The waits of RetryLater follow this clock; the waits of Retry end without a call of AdvanceWallClock.
func (d *Driver) AdvanceWallClock(by time.Duration) {
	d.tb.Helper()
	d.Run()
	d.now += by.Milliseconds()
	for _, t := range d.tasks { // all tasks learn the new time before any gets records from another
		_, err := t.Run(d.now, 0)
		d.check("advance the wall clock", err)
	}
	for _, t := range d.tasks {
		_, err := t.Punctuate(d.now)
		d.check("punctuate", err)
		d.check("punctuate", d.drain())
	}
	if by.Milliseconds() >= plan.PauseMs {
		d.check("pause", d.pause())
	}
}

// AdvanceStreamTime advances the event time of all inputs to a time, in ms since the Unix epoch, without a record.
// Everything due by then happens: windows close, joins and patterns stop waiting, rows expire and punctuations run.
//
// Downstream of an operator that delays its results, event time lags by the largest possible delay. For example, take
// an hourly sum of one-minute windows that emit on close. The hourly window closes one minute after its own end, so the
// result of its last minute is not late.
func (d *Driver) AdvanceStreamTime(to int64) {
	d.tb.Helper()
	d.check("advance stream time", plan.CheckTime(to))
	d.Run()
	d.check("advance stream time", d.runTimers(to, func(*timer) int64 { return to }))
	lags := d.plan.Lags()
	sources := slices.DeleteFunc(slices.Clone(lags), func(l plan.Lag) bool { return l.Node.Kind != plan.Source })
	lags = slices.DeleteFunc(lags, func(l plan.Lag) bool { return l.Node.Kind == plan.Source })
	// Sources go last, because a source advances the time of its whole task.
	for _, l := range slices.Concat(lags, sources) {
		if to >= l.Ms {
			d.inEachTask(l.Node, "advance stream time", func(t *task.Task) error { return t.Advance(l.Node, to-l.Ms) })
		}
	}
}

// Finish ends the input: all windows close, and all results that wait for event time or for a commit are emitted. Each
// stream-time punctuation runs once more, and all timers by key fire. Table rows stay, and wall-clock punctuations do
// not run. After Finish the driver accepts no more records.
func (d *Driver) Finish() {
	d.tb.Helper()
	d.Run()
	d.finished = true
	for _, t := range d.tasks {
		t.BeginFinishing()
	}
	for _, n := range ending.FinishesOf(d.plan) {
		if d.settle(); n != nil {
			d.inEachTask(n, "finish", func(t *task.Task) error { return t.Finish(n) })
			continue
		}
		d.check("finish", d.runTimers(plan.LastTime, func(x *timer) int64 {
			if x.Node().Expires {
				return plan.NoTime
			}
			return plan.LastTime
		}))
	}
	d.settle()
}

// pause simulates a pause in the input, as when a test inspects results. Operators that match patterns (package cep)
// then stop waiting for out-of-order events.
func (d *Driver) pause() error {
	for len(d.backlog) == 0 {
		i := slices.IndexFunc(d.tasks, (*task.Task).WaitsForPause)
		if i < 0 {
			break
		}
		if err := cmp.Or(d.tasks[i].Pause(), d.drain()); err != nil {
			return err
		}
	}
	return nil
}

// settle commits until no operator emits anything more.
func (d *Driver) settle() {
	d.tb.Helper()
	for before := -1; before != d.written; {
		before = d.written
		d.Commit()
	}
}

// inEachTask calls the function run for each task that contains the node n, and then processes the results.
func (d *Driver) inEachTask(n *plan.Node, doing string, run func(*task.Task) error) {
	d.tb.Helper()
	for _, sub := range d.plan.Subs {
		if !slices.Contains(sub.Nodes, n) {
			continue
		}
		for _, t := range d.subs[sub] {
			d.check(doing, run(t))
		}
	}
	d.check(doing, d.drain())
}

// StreamTime returns the highest record timestamp seen by the tasks that read a topic, in ms since the Unix epoch. ok
// is false before the first record.
func (d *Driver) StreamTime(in string) (ms int64, ok bool) {
	for _, p := range d.log(in).inputs {
		if at := p.task.StreamTime(); at != plan.NoTime {
			ms, ok = max(ms, at), true
		}
	}
	return ms, ok
}
