// SPDX-License-Identifier: Apache-2.0

package ending

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// Finishes lists the steps in which the operators of a plan emit the results that they hold. A step finishes one
// operator in all tasks, after the operators upstream of it.
//
// One element is nil. In that step, all timers fire in the order of event time, so that no delayed result is late for a
// window downstream. A timer is an operator whose [plan.TimeRule] has Follows.
type Finishes []*plan.Node

// FinishesOf returns the steps for a plan. Operators with punctuations go before the timers if they can, because their
// results may belong to the windows that the timers close.
func FinishesOf(p *plan.Plan) Finishes {
	var before, after Finishes
	for _, l := range p.Lags() {
		switch n := l.Node; {
		case n.DelayMs == 0 && !n.OwnState && !n.Untimely:
		case n.DelayMs == 0 && l.Ms == 0:
			before = append(before, n)
		default:
			after = append(after, n)
		}
	}
	return slices.Concat(before, Finishes{nil}, after)
}

// At returns the operator that finishes in a step, or nil.
func (f Finishes) At(s Step) *plan.Node {
	if i := int(s - Finishing); i >= 0 && i < len(f) {
		return f[i]
	}
	return nil
}

// TimeHasEnded reports whether timers fire in a step whatever their due time.
func (f Finishes) TimeHasEnded(s Step) bool { return int(s-Finishing) >= slices.Index(f, nil) }
