// SPDX-License-Identifier: Apache-2.0

package invariant

import "fmt"

// Check panics if ok is false. Use it for internal invariants only, never to validate input, files or network data.
func Check(ok bool, format string, args ...any) {
	if !ok {
		panic("broken invariant: " + fmt.Sprintf(format, args...))
	}
}
