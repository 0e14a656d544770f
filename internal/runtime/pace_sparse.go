// SPDX-License-Identifier: Apache-2.0

package runtime

import "time"

// Tasks of different workers pay a round trip to the broker for each stride, however few records it has. Those of one
// worker share a lane, and pay none.

// A backlog is sparse if a worker has had leastStrides in strideLook, with fewer than denseRecords each.
const (
	strideLook                 = 10 * time.Second
	leastStrides, denseRecords = 100, 100
)

// A strideCount is what a worker has done since a time.
type strideCount struct {
	since            time.Time
	strides, records int
}

// add counts a stride, and reports at the end of a look whether the backlog is sparse.
func (c *strideCount) add(now time.Time) (sparse bool) {
	if c.strides++; now.Sub(c.since) < strideLook {
		return false
	}
	sparse = c.strides >= leastStrides && c.records < denseRecords*c.strides
	*c = strideCount{since: now}
	return sparse
}

// countStride is called when the worker begins a round trip that others wait for. The log is told once.
func (w *worker) countStride() {
	if w.waits && w.strides.add(time.Now()) && !w.app.toldSparse.Swap(true) {
		w.app.log.Warn("the backlog has few records for its time, and workers mostly wait for each other to keep step: with Config.Workers of 1 it is worked off much faster")
	}
}
