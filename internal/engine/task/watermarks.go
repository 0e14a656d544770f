// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// noteInstant notes the [plan.Instant] of the next record of an input, which moves its partition to a time.
func (t *Task) noteInstant(in *input, at int64, ahead bool) {
	now, first, retimed := t.instant, in.order.First, false
	switch {
	case in.hop != nil:
		e := &in.hop.run[in.done]
		at, ahead, first, retimed = e.Key.Time, e.Ahead, e.Key.IsFirst(), e.Retimed
	case in.told:
		at, ahead, first, retimed = now.Time, now.Ahead, now.First, now.Retimed
	}
	stage := in.stage.number
	if retimed && in.watermark.Provisional {
		t.retime(stage)
	}
	if in.stream = in.moves; first {
		in.stream = &t.unmoved
	}
	if first || at > t.trusted {
		at = plan.NoTime
	}
	// Field by field: this runs for each record, and setInstant would stall on copying a struct that was just written.
	now.Time, now.Ahead, now.First, now.Stage = at, ahead, first, stage
	now.Retimed = t.retiming.retimed(stage, t.retiming.level)
}

func (t *Task) setInstant(now plan.Instant) {
	now.Retimed = t.retiming.retimed(now.Stage, t.retiming.level)
	*t.instant = now
}

// limitStores keeps the time of each store whose rows expire within the watermark of the step that writes it, which is the
// first that has it. If that runs ahead of a step that reads the store, no row expires before the reader has passed it.
func (t *Task) limitStores(nodes []*plan.Node) {
	for _, s := range t.timedStores() {
		users := slices.DeleteFunc(slices.Clone(nodes), func(n *plan.Node) bool {
			return !slices.ContainsFunc(n.Stores, func(def *plan.Store) bool { return def.Name == s.Name() })
		})
		if len(users) == 0 {
			continue
		}
		w, stageAt := env{t}.Watermark(users[0]), t.cfg.Sub.StageAt
		last := slices.MinFunc(users, func(a, b *plan.Node) int { return stageAt(a) - stageAt(b) })
		if !t.ordered || stageAt(last) == stageAt(users[0]) {
			s.LimitTime(w.Limit)
			continue
		}
		passed := int64(0)
		t.addSweep(last, func(turn *order.Key) (bool, error) { passed = max(passed, turn.Time); return true, nil })
		s.LimitTime(func(at int64) int64 { t.noteTurn(); return min(w.Limit(at), passed) })
	}
}

// A stepWatermark is the event time that an operator has reached in one task.
type stepWatermark struct {
	step string
	time atomic.Int64 // NoTime before the first record

	of *int64
}

// findWatermarks finds the operators that go by one.
func (t *Task) findWatermarks(nodes []*plan.Node) {
	for _, n := range nodes {
		at := t.times[n.Name]
		if i := slices.IndexFunc(t.clocks, func(c *plan.Clock) bool { return c.Node == n }); i >= 0 {
			at = &t.clocks[i].Now
		}
		if at != nil && n.HasWatermark() {
			t.watermarks = append(t.watermarks, &stepWatermark{step: Describe(n), of: at})
		}
	}
	t.PublishWatermarks()
}

// PublishWatermarks brings the Watermarks up to date.
func (t *Task) PublishWatermarks() {
	for _, w := range t.watermarks {
		w.time.Store(*w.of)
	}
}

// Watermarks returns the event time of each operator that has one, by step. Any goroutine may call it.
func (t *Task) Watermarks() (all map[string]int64) {
	for _, w := range t.watermarks {
		if at := w.time.Load(); at != plan.NoTime {
			if all == nil {
				all = map[string]int64{}
			}
			all[w.step] = at
		}
	}
	return all
}
