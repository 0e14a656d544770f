// SPDX-License-Identifier: Apache-2.0

//go:build !failpoint

// Package failpoint marks the places where a test may kill the process as kill -9 would. In a normal build the compiler
// removes them. In a build with -tags failpoint, the environment variable FAILPOINT selects one: "name" kills at its
// first hit, and "name:n" at its nth.
package failpoint

// Enabled is true in builds with failpoints.
const Enabled = false

// A Name identifies a failpoint.
type Name string

// Hit marks a failpoint. It does nothing in this build.
func Hit(Name) {}
