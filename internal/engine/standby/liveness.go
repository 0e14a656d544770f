// SPDX-License-Identifier: Apache-2.0

package standby

import "time"

// A liveness infers from the growth of a task's changelogs when the task was last at work.
type liveness struct {
	alive time.Time // the task was running at this time

	// As of the last poll that read the changelogs to their ends.
	asked   time.Time
	records int64
}

// note takes a poll that has read the changelogs to their ends: when it asked for these ends, and how many records have
// been read in all. New records were committed after the previous poll asked. A new end offset alone proves nothing,
// since the broker writes a marker when it aborts the transaction of a dead owner.
func (l *liveness) note(asked time.Time, records int64) {
	if records > l.records && l.asked.After(l.alive) {
		l.alive = l.asked
	}
	l.asked, l.records = asked, records
}
