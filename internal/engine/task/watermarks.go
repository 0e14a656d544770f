// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/plan"
)

// An operatorWatermark is the event time that an operator has reached in one task, for metrics. The task copies it from
// the operator's own variable, so that other goroutines can read it.
type operatorWatermark struct {
	operator string
	time     atomic.Int64 // NoTime before the first record

	of *int64 // the variable of the operator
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

// findWatermarks finds the operators that have a watermark.
func findWatermarks(nodes []*plan.Node, times map[string]*int64, clocks []*plan.Clock) (all []*operatorWatermark) {
	for _, n := range nodes {
		at := times[n.Name]
		if i := slices.IndexFunc(clocks, func(c *plan.Clock) bool { return c.Node == n }); i >= 0 {
			at = &clocks[i].Now
		}
		if at != nil && n.HasWatermark() {
			all = append(all, &operatorWatermark{operator: Describe(n), of: at})
		}
	}
	return all
}
