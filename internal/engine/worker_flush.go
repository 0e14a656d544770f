// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/millrace/millrace/internal/engine/taskstore"
)

const (
	// flushChecks is the most times that a worker checks all its stores within one Config.BaseLagTime.
	flushChecks = 32
	// flushPause is the time left for records between two steps of a flush.
	flushPause = 4 * sliceTime
)

// flushOld makes the stores durable that would otherwise go unflushed for longer than Config.BaseLagTime. The stores of
// all tasks fall due together, and each flush waits for the disk. So a worker that keeps up with its input flushes in
// steps of sliceTime, with pauses between them. After a quarter of BaseLagTime it stops pausing.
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
