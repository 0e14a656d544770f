// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"slices"
	"sync"
)

// partsPool recycles the *[]fetchPart of finished fetches.
var partsPool = sync.Pool{New: func() any { return new([]fetchPart) }}

// allocParts gives f.parts capacity for n partitions. A request may wait for a long time, so it does not keep a pooled
// slice that is much larger than it needs.
func (f *fetchOp) allocParts(n int) {
	f.pooled = partsPool.Get().(*[]fetchPart)
	if cap(*f.pooled) > 4*f.partCount {
		*f.pooled = nil
	}
	f.parts = slices.Grow(*f.pooled, n)
}

// recycleParts returns the parts of a finished response to the pool.
func recycleParts(parts *[]fetchPart) {
	clear(*parts)
	*parts = (*parts)[:0]
	partsPool.Put(parts)
}
