// SPDX-License-Identifier: Apache-2.0

//go:build !mutant

// Package mutant holds switches for deliberate bugs, which show that the tests can detect them. In a normal build every
// switch is the constant false, and the compiler removes the bug. In a build with -tags mutant, the environment
// variable MUTANT enables one, and specific tests must then fail.
package mutant

// A Name identifies a deliberate bug.
type Name string

// On reports whether the bug is enabled.
func On(Name) bool { return false }
