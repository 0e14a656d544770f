// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
)

// Generic steps and stores are compiled in the program's package. There the compiler can inline a function only if one of the
// program's imports declares it or has inlined it. Nobody calls the functions here.

// This one has each kind of store compiled.
var _ = func(*state.KeyValueStore[string, int64], *state.WindowStore[string, int64], *state.SessionStore[string, int64]) {
}

// This one has the small methods that the steps call for each record.
var _ = func(at *plan.At, clock *plan.Clock) bool {
	at.Resume(0)
	clock.Before(0)
	return clock.See(0)
}
