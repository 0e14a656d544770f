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
	opLate      = plan.LateRecords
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

// emptyAtIntervals emits all buffered rows at each multiple of the given wall-clock interval. The time of the last
// complete emission is committed, so a restarted task makes up for a missed one, and does not postpone the next.
func (s *suppressor[K, V]) emptyAtIntervals(env plan.Env, n *plan.Node, every int64) {
	last := env.Observed(&plan.Node{Name: n.Name + " interval"}) // no operator name contains a space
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

// sendAll emits all rows of the buffer. If there are many, it stops after one chunk and is called again after a commit.
func (s *suppressor[K, V]) sendAll() error {
	err := s.buffer.takeUpTo(math.MaxInt64, max(*s.observed, 0), &s.chunks, s.send)
	if !s.chunks.Stopped {
		s.emptied()
		s.emptied = nil
	}
	return err
}

// onlyBuffered reports whether the results of the aggregation n go to a single EmitEvery and nowhere else. If so, n may
// update a result in place, because the buffer needs only the latest result. An emitted result is safe too: the buffer
// first looks its row up, and a lookup makes n copy the row before the next update.
func onlyBuffered(n *plan.Node) bool {
	takers := slices.DeleteFunc(slices.Clone(n.Children), func(c *plan.Node) bool { return c.Op == opLate })
	return len(takers) == 1 && takers[0].Op == opEmitEvery
}
