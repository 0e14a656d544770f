// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/millrace/millrace/internal/engine/taskstore"
)

const (
	// flushChecks is how often at most a worker looks at all its stores within Config.BaseLagTime.
	flushChecks = 32
	// flushPause is the time for records between two portions of a flush.
	flushPause = 4 * sliceTime
)

// flushOld makes durable what has waited long enough, or will have before the next look. The stores of all tasks fall
// due together, and each waits for the disk. So a worker that keeps up with its records flushes in portions of sliceTime,
// for a quarter of BaseLagTime at most.
func (w *worker) flushOld(now time.Time) {
	if now.Before(w.flushAt) {
		return
	}
	by := w.flushBy
	if by.IsZero() {
		by = now.Add(w.app.cfg.BaseLagTime / 4)
	}
	inChunks := now.Before(by) && !w.spells.Long(now)
	w.flushAt, w.flushBy = now.Add(w.app.cfg.BaseLagTime/flushChecks), time.Time{}
	for _, t := range w.tasks {
		if at := time.Now(); inChunks && at.Sub(now) >= sliceTime {
			w.flushAt, w.flushBy = at.Add(flushPause), by
			return
		}
		err := t.stores.Flush(func(st *taskstore.Store) bool {
			return w.flushAt.Sub(st.Flushed) >= w.app.cfg.BaseLagTime && st.Core.Unflushed() > 0
		}, now)
		if err != nil {
			w.fail(err)
			return
		}
	}
}
