// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// noteInstant sets the [plan.Instant] for the next record of an input. at is the time to which the record advances its
// partition, and ahead is true for an outlier.
func (t *Task) noteInstant(in *input, at int64, ahead bool) {
	now, first, retimed := t.instant, in.order.First, false
	switch {
	case in.ordered != nil:
		e := &in.ordered.run[in.done]
		at, ahead, first, retimed = e.Key.Time, e.Ahead, e.Key.IsFirst(), e.Retimed
	case in.ownerOrders:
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

// limitStores caps the time of each store whose rows expire at the watermark of the operator that writes it, which is
// the first operator that uses the store. If the writer's stage runs ahead of an operator that reads the store, no row
// expires before the reader has passed it.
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
		s.LimitTime(func(at int64) int64 { t.noteSweepKey(); return min(w.Limit(at), passed) })
	}
}

// An operatorWatermark is the event time that an operator has reached in one task.
type operatorWatermark struct {
	operator string
	time     atomic.Int64 // NoTime before the first record

	of *int64
}

// findWatermarks finds the operators that have a watermark.
func (t *Task) findWatermarks(nodes []*plan.Node) {
	for _, n := range nodes {
		at := t.times[n.Name]
		if i := slices.IndexFunc(t.clocks, func(c *plan.Clock) bool { return c.Node == n }); i >= 0 {
			at = &t.clocks[i].Now
		}
		if at != nil && n.HasWatermark() {
			t.watermarks = append(t.watermarks, &operatorWatermark{operator: Describe(n), of: at})
		}
	}
	t.PublishWatermarks()
}

// PublishWatermarks updates the values that [Task.Watermarks] returns.
func (t *Task) PublishWatermarks() {
	for _, w := range t.watermarks {
		w.time.Store(*w.of)
	}
}

// Watermarks returns the event time of each operator that has one, by its description. Any goroutine may call it.
func (t *Task) Watermarks() (all map[string]int64) {
	for _, w := range t.watermarks {
		if at := w.time.Load(); at != plan.NoTime {
			if all == nil {
				all = map[string]int64{}
			}
			all[w.operator] = at
		}
	}
	return all
}
