// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"sync"

	"github.com/millrace/millrace/internal/plan"
)

// minSpare is the smallest capacity for which a slice of records is pooled.
const minSpare = 256

// spares pools cleared slices of decoded records. Pooling pays off: if records are short, such a slice takes as much
// memory as their fetched bytes.
var spares sync.Pool

// Recycle pools a slice of records for a later [Decode]. It does not touch the bytes of their keys, values and headers.
func Recycle(records []plan.Raw) {
	if cap(records) < minSpare {
		return
	}
	all := records[:cap(records)]
	clear(all)
	spares.Put(&all)
}

// newRecords returns an empty slice with a capacity between n and 2n.
func newRecords(n int) []plan.Raw {
	if n < minSpare {
		return make([]plan.Raw, 0, n)
	}
	if spare, ok := spares.Get().(*[]plan.Raw); ok && n <= cap(*spare) && cap(*spare) <= 2*n {
		return (*spare)[:0]
	}
	return make([]plan.Raw, 0, n+n/8) // the next fetch may have a few more
}
