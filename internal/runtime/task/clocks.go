// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
)

// limitStores keeps the time of each store whose rows expire within the watermark of the step that writes it, which is the
// first that has it.
func (t *Task) limitStores(nodes []*plan.Node) {
	for _, n := range slices.Backward(nodes) {
		w := env{t}.Watermark(n)
		for _, def := range n.Stores {
			if s, ok := t.byName[def.Name].(state.Timed); ok {
				s.LimitTime(w.Limit)
			}
		}
	}
}

// noteInstant notes that of the next record of an input, which moves its partition to a time.
func (t *Task) noteInstant(in *input, at int64, ahead bool) {
	switch {
	case in.hop != nil:
		e := &in.hop.run[in.done]
		at, ahead = e.Key.Time, e.Ahead
	case in.told:
		return
	case in.order.First:
		at = plan.NoTime
	}
	if at > t.trusted {
		at = plan.NoTime
	}
	*t.instant = plan.Instant{Time: at, Ahead: ahead}
}

// listen has an input move the clocks and timers of the steps behind its sources.
func (t *Task) listen(in *input) {
	in.clocks, in.later = nil, nil
	in.timers = slices.DeleteFunc(slices.Clone(t.merge.timers), func(x *timer) bool { return x.stage != in.stage || !in.feeds(x.node) })
	for _, c := range t.clocks {
		if in.feeds(c.Node) && in.stage.number == t.cfg.Sub.StageAt(c.Node) {
			if c.LagMs == 0 && !c.Follows {
				c.Now = max(c.Now, in.time)
			}
			if t.level(c.Node) > 0 {
				in.later = append(in.later, c)
			} else {
				in.clocks = append(in.clocks, c)
			}
		}
	}
}

// feeds reports whether the records of an input come to a node.
func (in *input) feeds(n *plan.Node) bool { return slices.ContainsFunc(n.Upstream(), in.hasSource) }

func (in *input) hasSource(n *plan.Node) bool {
	return slices.ContainsFunc(in.sources, func(s source) bool { return s.node == n })
}

// ring runs what is due by a clock, after a record of the input that moves it.
func (t *Task) ring(c *plan.Clock, in *input, r *plan.Raw) error {
	return t.afterRecord(in, r, func() error {
		return t.run(c.Node, func() error { return c.Run(c.Now) })
	})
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
		if at != nil && (n.UsesWatermark || n.DelayMs > 0) {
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
