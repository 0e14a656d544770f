// SPDX-License-Identifier: Apache-2.0

package testkit

import (
	"runtime/debug"
	"slices"
	"testing"
)

// Race reports whether the race detector is on. Bounds on allocations and memory do not hold then: the detector uses
// memory itself, moves values to the heap, and makes a sync.Pool drop a quarter of the items put into it.
func Race() bool {
	info, _ := debug.ReadBuildInfo()
	return slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// Sequential marks a long test whose work is done by one goroutine. The race detector finds nothing in it and makes
// it ten times as slow, so -race -short skips it.
func Sequential(t testing.TB) {
	t.Helper()
	if testing.Short() && Race() {
		t.Skip("long and sequential: not with -race -short")
	}
}

// Repetitive marks a long test that only repeats code paths which shorter tests cover too. The race detector finds
// nothing new in it, so -race -short skips it.
func Repetitive(t testing.TB) {
	t.Helper()
	if testing.Short() && Race() {
		t.Skip("long and repetitive: not with -race -short")
	}
}
