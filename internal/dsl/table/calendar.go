// SPDX-License-Identifier: Apache-2.0

package table

import (
	"time"

	"github.com/millrace/millrace/internal/dsl/windowspec"
)

// longestClockChange bounds how much longer a change of a clock makes a calendar window, in ms.
const longestClockChange = int64(24 * time.Hour / time.Millisecond)

// neededByCalendar is how long after its start a calendar window may take records, in ms.
func neededByCalendar(spec windowspec.Time) int64 { return spec.RetentionMs() + longestClockChange }

// A calendar finds calendar windows in one task. It remembers the last two, so that the time zone is not consulted per
// record, during a grace period either.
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

// lastEnded returns the latest time whose window ends at closed or before. It is negative if there is none.
func (c *calendar) lastEnded(closed int64) int64 {
	if closed < 0 {
		return closed
	}
	start, _ := c.bounds(closed)
	return start - 1
}
