// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/prefetch"
)

// AheadSteps is the number of steps of [Partition.AskAhead].
const AheadSteps = 1 + seglog.AheadSteps

// AskAhead is [seglog.Log.AskAhead] for the partition and its log.
func (p *Partition) AskAhead(step int) {
	if step == 0 {
		prefetch.Whole(p)
		return
	}
	if step == 1 {
		prefetch.Value(p.lead)
	}
	if p.Log != nil {
		p.Log.AskAhead(step - 1)
	}
}
