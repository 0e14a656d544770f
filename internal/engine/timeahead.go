// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/millrace/millrace/internal/plan"
)

const (
	farAhead  = time.Hour        // of the clock: more than producers' clocks differ
	warnEvery = 10 * time.Minute // for each task
)

// warnAhead tells of a task whose stream time is far ahead of the clock: its windows drop as late
// what comes until then.
func (a *App) warnAhead(s *slot, now time.Time) {
	at := s.task.StreamTime()
	if at == plan.NoTime || at-now.UnixMilli() < farAhead.Milliseconds() || now.Sub(s.warned) < warnEvery {
		return
	}
	s.warned = now
	a.log.Warn("stream time is far ahead of the clock, as a record had such a time: what comes before it is late for windows; Config.MaxAhead bounds it",
		"task", s.id, "stream_time", time.UnixMilli(at).UTC(), "records", s.processed.Load())
}
