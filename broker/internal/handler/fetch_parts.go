// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"slices"
	"sync"
)

// spareParts has the memory of answered fetches, as *[]fetchPart.
var spareParts = sync.Pool{New: func() any { return new([]fetchPart) }}

// makeRoom begins f.parts, with room for n of them. A request may be parked for long, so it takes no memory that is
// much more than its partitions need.
func (f *fetching) makeRoom(n int) {
	f.kept = spareParts.Get().(*[]fetchPart)
	if cap(*f.kept) > 4*f.asked {
		*f.kept = nil
	}
	f.parts = slices.Grow(*f.kept, n)
}

// spare takes back the parts of an answer.
func spare(parts *[]fetchPart) {
	clear(*parts)
	*parts = (*parts)[:0]
	spareParts.Put(parts)
}
