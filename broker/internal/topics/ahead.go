// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/prefetch"
)

// AskAhead is called before the work on each partition of a request, and asks the processor for the memory of the next ones.
// With hundreds of partitions, each has left its cache since the last request. next returns the i-th of those left, or nil.
func AskAhead(left int, appends bool, next func(i int) *Partition) {
	if left <= seglog.AheadSteps {
		return
	}
	if p := next(seglog.AheadSteps); p != nil {
		prefetch.Whole(p)
	}
	for step := range seglog.AheadSteps {
		p := next(seglog.AheadSteps - 1 - step)
		if p == nil || p.Log == nil {
			continue
		}
		if p.Log.AskAhead(step, appends); step == 0 && appends {
			prefetch.Value(p.lead)
		}
	}
}
