// SPDX-License-Identifier: Apache-2.0

package processor

import "github.com/millrace/millrace/state"

// The stores are compiled in the program's package, which need not import state. There the compiler can inline a function
// only if one of the program's imports declares it or has inlined it. So this function, which nobody calls, has each kind
// of store compiled here.
var _ = func(*state.KeyValueStore[string, int64], *state.WindowStore[string, int64], *state.SessionStore[string, int64]) {}
