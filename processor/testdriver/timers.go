// SPDX-License-Identifier: Apache-2.0

package testdriver

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// A timer stands for an operator, in one task, that emits results when event time passes, as when a window closes. The
// driver fires timers between records.
type timer struct {
	task.Timer
	driver  *Driver
	sources []*plan.Node // the sources that advance its event time
	task    *task.Task   // only this task's inputs advance the timer; nil means the inputs of all tasks
}

func (d *Driver) findTimers() {
	for _, sub := range d.plan.Subs {
		for _, t := range d.subs[sub] {
			for _, x := range t.Timers() {
				found := timer{Timer: x, driver: d, sources: sub.TimeRule(x.Node()).Origins}
				if found.sources == nil {
					found.sources, found.task = slices.DeleteFunc(x.Node().Upstream(), func(n *plan.Node) bool { return n.Kind != plan.Source }), t
				}
				d.timers = append(d.timers, found)
			}
		}
	}
}

// reached returns the highest event time among the partitions that advance the timer. The time of a partition includes
// the record that it will process next.
func (x *timer) reached() int64 {
	reached := plan.NoTime
	for topic, l := range x.driver.topics {
		if !slices.ContainsFunc(x.sources, func(n *plan.Node) bool { return n.Reads(topic) }) {
			continue
		}
		for _, in := range l.inputs {
			if x.task == nil || x.task == in.task {
				reached = max(reached, in.task.Reached(topic))
			}
		}
	}
	return reached
}

// runTimers fires timers in order of due time. It fires a timer only if its due time is at most the argument until, and
// also at most the result of the function reached for that timer.
func (d *Driver) runTimers(until int64, reached func(*timer) int64) error {
	for {
		first, lowest := (*timer)(nil), order.MaxKey
		for i := range d.timers {
			x := &d.timers[i]
			if key := x.Key(); key.Time <= until && key.Before(&lowest) && key.Time <= reached(x) {
				first, lowest = x, key
			}
		}
		if first == nil {
			return nil
		}
		if err := first.Run(); err != nil {
			return err
		}
		if err := d.drain(); err != nil {
			return err
		}
	}
}
