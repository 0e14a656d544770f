// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A sweeper drops old versions of the rows of tables. A task keeps such versions if the inputs that write a table (one
// [stage]) run ahead of the inputs that read it (another stage). The reader must see each row as it was at the reader's
// own position in event-time order. Such a position is called an order key: see [eventOrder].
type sweeper struct {
	all []*sweep

	sub    *plan.Sub
	scope  *scope
	wall   *wallClock
	order  *eventOrder
	inputs *Inputs
	merge  *merge
	caller *caller
	queues *orderingQueues // may be nil
}

// sweepEvery is the least time, in ms, between the starts of two passes of a sweep.
const sweepEvery = 1000

// A sweep drops old versions of a table's rows once the stage that reads the table has passed the order keys at which
// they were replaced.
type sweep struct {
	node  *plan.Node
	stage *stage
	run   func(turn *order.Key) (ended bool, err error)

	highest order.Key // the highest order key noted since the last pass began
	notYet  int64     // wall-clock time before which no pass begins

	// If pending is set, a pass is dropping the versions replaced up to the order key goal: see [merge.hasPassed].
	pending bool
	goal    order.Key
	seen    int64
}

func (e env) AppendTurn(dst []byte) []byte {
	if !e.t.order.stamps {
		return dst
	}
	return e.t.sweeps.noteKey().AppendSorted(dst)
}

// noteKey returns the order key of the current record, and notes that rows may be retained under that key.
func (sw *sweeper) noteKey() *order.Key {
	key := sw.order.causeKey()
	for _, s := range sw.all {
		s.highest = order.Higher(s.highest, *key)
	}
	return key
}

func (e env) AfterTurns(n *plan.Node, run func([]byte) (bool, error)) {
	if e.t.order.stamps {
		e.t.sweeps.add(n, func(turn *order.Key) (bool, error) { return run(turn.AppendSorted(nil)) })
	}
}

func (sw *sweeper) add(reader *plan.Node, run func(*order.Key) (bool, error)) {
	highest := sw.order.cause.key
	if highest != order.MinKey { // include all results of the last record before the start
		highest.Path = math.MaxUint64
	}
	sw.all = append(sw.all, &sweep{node: reader, stage: sw.merge.stageOf(sw.sub.StageAt(reader)), run: run, highest: highest})
}

func (s *sweep) hasRows() bool { return s.pending || s.highest != order.MinKey }

// hurry lets the next passes begin at once.
func (sw *sweeper) hurry() {
	for _, s := range sw.all {
		s.notYet = 0
	}
}

// runDue runs the next part of each pass that is due. The inputs must have been peeked at.
func (sw *sweeper) runDue() error {
	for _, s := range sw.all {
		if !s.pending && s.hasRows() && sw.wall.now >= s.notYet {
			s.pending, s.goal, s.seen = true, s.highest, sw.inputs.lastSeen
			s.highest, s.notYet = order.MinKey, sw.wall.now+sweepEvery
		}
		if !s.pending || sw.queues.busy() || !sw.merge.hasPassed(s.stage, s.goal, s.seen) {
			continue
		}
		sw.scope.leaveRecord()
		sw.merge.moved = true
		err := sw.caller.run(s.node, func() error {
			ended, err := s.run(&s.goal)
			s.pending = !ended
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// limitStores keeps the rows of stores from expiring too early. The time of a store is capped at the watermark of its
// writer, which is the first operator that uses it. If the writer's stage runs ahead of a reader, no row expires before
// the reader has passed it.
func (sw *sweeper) limitStores(stores []statestore.Timed) {
	for _, s := range stores {
		users := slices.DeleteFunc(slices.Clone(sw.sub.Nodes), func(n *plan.Node) bool {
			return !slices.ContainsFunc(n.Stores, func(def *plan.Store) bool { return def.Name == s.Name() })
		})
		if len(users) == 0 {
			continue
		}
		w, stageAt := sw.order.watermark(users[0]), sw.sub.StageAt
		last := slices.MinFunc(users, func(a, b *plan.Node) int { return stageAt(a) - stageAt(b) })
		if !sw.order.stamps || stageAt(last) == stageAt(users[0]) {
			s.LimitTime(w.Limit)
			continue
		}
		passed := int64(0)
		sw.add(last, func(turn *order.Key) (bool, error) { passed = max(passed, turn.Time); return true, nil })
		s.LimitTime(func(at int64) int64 { sw.noteKey(); return min(w.Limit(at), passed) })
	}
}
