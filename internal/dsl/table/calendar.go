// SPDX-License-Identifier: Apache-2.0

package table

import (
	"time"

	"github.com/millrace/millrace/internal/dsl/windowspec"
)

// longestClockChange is the most by which a clock change in a time zone can lengthen a calendar window, in ms.
const longestClockChange = int64(24 * time.Hour / time.Millisecond)

// neededByCalendar returns how long after its start a calendar window may accept records, in ms.
func neededByCalendar(spec windowspec.Time) int64 { return spec.RetentionMs() + longestClockChange }

// A calendar finds calendar windows in one task. It caches the last two, so that it need not consult the time zone for
// each record, even during a grace period.
type calendar struct {
	spec   windowspec.Time
	recent [2]struct{ start, end int64 }
}

// bounds returns the window that holds a time.
func (c *calendar) bounds(at int64) (start, end int64) {
	for _, w := range &c.recent {
		if w.start <= at && at < w.end {
			return w.start, w.end
		}
	}
	start, end = c.spec.Bounds(at)
	c.recent[1] = c.recent[0]
	c.recent[0].start, c.recent[0].end = start, end
	return start, end
}

// lastEnded returns the latest time whose window ends at or before the given time. It is negative if there is none.
func (c *calendar) lastEnded(closed int64) int64 {
	if closed < 0 {
		return closed
	}
	start, _ := c.bounds(closed)
	return start - 1
}
