// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/millrace/millrace/internal/engine/taskstore"
)

const (
	// flushLooks is how often at most a worker looks at all its stores within Config.BaseLagTime.
	flushLooks = 32
	// flushRest is the time for records between two portions of a flush.
	flushRest = 4 * sliceTime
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
	inPortions := now.Before(by) && !w.spells.Long(now)
	w.flushAt, w.flushBy = now.Add(w.app.cfg.BaseLagTime/flushLooks), time.Time{}
	for _, s := range w.slots {
		if at := time.Now(); inPortions && at.Sub(now) >= sliceTime {
			w.flushAt, w.flushBy = at.Add(flushRest), by
			return
		}
		err := s.stores.Flush(func(o *taskstore.Store) bool {
			return w.flushAt.Sub(o.Flushed) >= w.app.cfg.BaseLagTime && o.Core.Unflushed() > 0
		}, now)
		if err != nil {
			w.failed(err)
			return
		}
	}
}
