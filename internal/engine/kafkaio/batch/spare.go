// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"sync"

	"github.com/millrace/millrace/internal/plan"
)

// leastSpare is the number of records from which a slice is worth keeping.
const leastSpare = 256

// spares are slices of zero records. For short records a slice takes as much memory as the fetch that it points into.
var spares sync.Pool

// Recycle keeps the memory of records for a later [Decode]. It leaves their keys, values and headers as they are.
func Recycle(records []plan.Raw) {
	if cap(records) < leastSpare {
		return
	}
	all := records[:cap(records)]
	clear(all)
	spares.Put(&all)
}

// room returns an empty slice with room for n records, and for at most twice as many.
func room(n int) []plan.Raw {
	if n < leastSpare {
		return make([]plan.Raw, 0, n)
	}
	if spare, ok := spares.Get().(*[]plan.Raw); ok && n <= cap(*spare) && cap(*spare) <= 2*n {
		return (*spare)[:0]
	}
	return make([]plan.Raw, 0, n+n/8) // the next fetch may have a few more
}
