// SPDX-License-Identifier: Apache-2.0

//go:build invariants

package invariant

// Enabled is true if the costly assertions are compiled in.
const Enabled = true
