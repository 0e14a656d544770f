// SPDX-License-Identifier: Apache-2.0

// Package testkit has helpers for the tests of any package: test tiers, seeds, external programs and waiting. Its
// subpackages start real servers or drive particular suites. CONTRIBUTING.md describes the tiers.
package testkit

import (
	"os"
	"strings"
	"testing"
)

// tier returns MILLRACE_TIER, which the Makefile sets. If it is unset, the same tests run as for "unit".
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

// Size chooses the number of seeds, kills or records of a test: short with -short, long in the long tier, and usual
// otherwise.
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

// Integration skips a test that needs more than Go and gcc, except in the integration and long tiers.
//
// Outside its own directories, "make test-integration" selects tests by the prefix TestIntegration, so CI would never
// run a test there that lacks the prefix. "make test", which leaves those directories out, therefore fails such a test.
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
