// SPDX-License-Identifier: Apache-2.0

//go:build mutant

package mutant

import "os"

// A Name identifies a deliberate bug.
type Name string

// On reports whether the bug is enabled.
func On(n Name) bool { return os.Getenv("MUTANT") == string(n) }
