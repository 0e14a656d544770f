// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"github.com/millrace/millrace/internal/plan"
)

// entryOf returns the way to a child, whose records are of type R.
func entryOf[R any](out any) func(R) error {
	d, ok := out.(plan.Delayed)
	if !ok {
		return out.(func(R) error)
	}
	next := d.Entry.(func(R) error)
	var spare plan.Spares[held]
	return func(r R) error {
		h := spare.Get()
		if h.record == nil {
			kept := new(R)
			h.record, h.forward = kept, func() error {
				r := *kept
				*kept = *new(R)
				spare.Put(h)
				return next(r)
			}
		}
		*h.record.(*R) = r
		return d.Hold(h)
	}
}

// A held is a record that bypasses a concurrent step. It has no type parameter, because every edge of
// every program would compile its methods.
type held struct {
	record  any // a pointer
	forward func() error
}

func (h *held) Forward() error { return h.forward() }
