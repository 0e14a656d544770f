// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/pointers"
	"github.com/millrace/millrace/internal/verbatim"
)

// The generic steps are compiled in the program's package. There the compiler can inline a function of an internal
// package only if one of the program's imports has inlined it as well. So this function, which nobody calls, has the
// small ones that the steps call for each record.
var _ = func(here flow.Place, at *plan.At, clock *plan.Clock, offsets pointers.Offsets) bool {
	here.Enter()
	here.Resume()
	at.Resume(0)
	clock.Before(0)
	return clock.See(0) && offsets.Into(nil, verbatim.Clone(nil))
}
