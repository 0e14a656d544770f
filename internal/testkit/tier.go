// SPDX-License-Identifier: Apache-2.0

// Package testkit holds what tests of any package share: the tier that runs, seeds, programs and waiting.
// The packages below it start real servers or drive particular suites. CONTRIBUTING.md describes the tiers.
package testkit

import (
	"os"
	"strings"
	"testing"
)

// tier returns the switch MILLRACE_TIER, which the Makefile sets. Unset, it selects the tests that "unit" does.
func tier() string {
	switch name := os.Getenv("MILLRACE_TIER"); name {
	case "", "unit", "integration", "long":
		return name
	default:
		panic("MILLRACE_TIER=" + name + ": want unit, integration or long")
	}
}

// Long reports whether tests run in their long form, with more seeds, kills and records.
func Long() bool { return tier() == "long" }

// Size chooses how many seeds, kills or records a test takes: with -short, usually, and in the long tier.
func Size(short, usual, long int) int {
	switch {
	case testing.Short():
		return short
	case Long():
		return long
	}
	return usual
}

// OnlyLong skips a test outside the long tier.
func OnlyLong(t testing.TB) {
	t.Helper()
	if !Long() {
		t.Skip("runs with MILLRACE_TIER=long")
	}
}

// Integration skips a test that needs more than Go and gcc, unless the integration tier or the long one runs.
//
// Outside its own directories, "make test-integration" finds tests by the prefix TestIntegration. So "make test", which
// leaves those directories out, fails a test without the prefix: CI would never run it.
func Integration(t testing.TB) {
	t.Helper()
	switch name := tier(); {
	case name == "integration" || name == "long":
	case name == "unit" && !strings.HasPrefix(t.Name(), "TestIntegration"):
		t.Fatal("this test needs another program: begin its name with TestIntegration, or call testkit.OnlyLong first")
	default:
		t.Skip("runs with MILLRACE_TIER=integration")
	}
}
