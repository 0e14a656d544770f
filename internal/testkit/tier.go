// SPDX-License-Identifier: Apache-2.0

// Package testkit has helpers for the tests of any package: test tiers, seeds, external programs and waiting. Its
// subpackages start real servers or drive particular suites. CONTRIBUTING.md describes the tiers.
package testkit

import (
	"os"
	"strings"
	"testing"
)

// tier returns the test tier: "unit", "integration" or "long". The Makefile sets it in MILLRACE_TIER. If the variable
// is unset, the same tests run as for "unit".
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

// Size chooses the number of seeds, kills or records of a test. It returns its first argument with -short, its last
// argument in the long tier, and the middle one otherwise.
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
// Except in a few directories, "make test-integration" runs only tests whose names begin with TestIntegration. CI would
// never run an integration test with another name, so Integration makes such a test fail under "make test".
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
