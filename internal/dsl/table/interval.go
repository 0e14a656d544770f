// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
)

const (
	opEmitEvery = "emit-every"
	opLate      = "late"
)

// EmitEvery implements ktable.KTable.EmitEvery.
func EmitEvery[K, V any](t *Table, name string, every time.Duration) *Table {
	if every <= 0 || every%time.Millisecond != 0 {
		flow.Check(t.changes.T, fmt.Errorf("EmitEvery %q: the interval %s is not a whole number of milliseconds above 0", name, every))
	}
	out := buffered(latestVersions(t), opEmitEvery, name, func(env plan.Env, n *plan.Node, s *suppressor[K, V]) {
		s.wait, s.forgets = forever, t.rows != nil && !t.oldUnreliable
		if t.closes != nil {
			s.windowEnd = t.closes.end
			if !t.closes.merge {
				s.wait = t.closes.grace
			}
		}
		if t.inPlace {
			s.markShared = typedRows[K, V](t.rows(env))
		}
		s.emptyAtIntervals(env, n, every.Milliseconds())
	})
	out.own, out.changes.Node.Untimely = t.own, true
	return out
}

// emptyAtIntervals sends all rows on whenever the time of day passes a multiple of every. The time of the last whole run is
// committed, so a task makes up for a run that it has missed, and restarts do not put the next one off.
func (s *suppressor[K, V]) emptyAtIntervals(env plan.Env, n *plan.Node, every int64) {
	last := env.Observed(&plan.Node{Name: n.Name + " interval"}) // no name of a step has a space
	if *last == plan.NoTime || *last > env.WallTime() {
		*last = env.WallTime()
	}
	env.Schedule(n, plan.Schedule{Wall: true, Every: every, Start: (*last/every + 1) * every}, func(now int64) error {
		if err := s.buffer.load(); err != nil {
			return err
		}
		s.emptied = func() { *last = now }
		return s.sendAll()
	})
}

// sendAll empties the buffer, or stops after a portion.
func (s *suppressor[K, V]) sendAll() error {
	err := s.buffer.takeUpTo(math.MaxInt64, max(*s.observed, 0), &s.chunks, s.send)
	if !s.chunks.Stopped {
		s.emptied()
		s.emptied = nil
	}
	return err
}

// onlyBuffered reports whether all results of the aggregation n go to EmitEvery, and to one only. Then n may change a result
// in place: the buffer keeps the latest one only, and looks a row up before it sends it on, after which n copies it.
func onlyBuffered(n *plan.Node) bool {
	takers := slices.DeleteFunc(slices.Clone(n.Children), func(c *plan.Node) bool { return c.Op == opLate })
	return len(takers) == 1 && takers[0].Op == opEmitEvery
}
