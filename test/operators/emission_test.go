// SPDX-License-Identifier: Apache-2.0

package operators

import (
	"time"

	"github.com/millrace/millrace/window"
)

// emissionOperations are calendar windows and the emission at an interval.
func emissionOperations() []operation {
	const interval = 50 * time.Millisecond
	days := window.Days(time.FixedZone("UTC-1", -3600)) // a day ends during the first pause
	ofDays := func(clicks []record) []span {
		return windows(clicks, 24*hour, func(r record) []int64 { return []int64{r.at - (r.at-hour)%(24*hour)} })
	}
	return []operation{
		{"days-closed", anyway, func(in inputs) texts {
			return timed(in.clicks.GroupByKey().Windowed(days).Emit(window.OnClose).Reduce("days-closed", plus))
		}, closed(ofDays, 0)},
		{"days-at-interval", latest, func(in inputs) texts {
			return timed(in.clicks.GroupByKey().Windowed(days).Reduce("days-at-interval", plus).EmitEvery("days-unsent", interval))
		}, rows(ofDays)},
		{"sessions-at-interval", latest, func(in inputs) texts {
			return visited(in.clicks.GroupByKey().Sessions(sittings).Reduce("sessions-at-interval", plus).EmitEvery("sessions-unsent", interval))
		}, rows(ofSittings)},
	}
}
