// SPDX-License-Identifier: Apache-2.0

// Package property runs rapid's property tests with the seed of [testkit.Seed]. The seed is set through a process-wide
// flag, so these tests must not run in parallel.
package property

import (
	"flag"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testkit"
)

// Check is rapid.Check with the test's seed.
func Check(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	if err := flag.Set("rapid.seed", strconv.FormatUint(testkit.Seed(t)+1, 10)); err != nil { // rapid replaces 0 with a random seed
		t.Fatal(err)
	}
	rapid.Check(t, property)
}

// MakeCheck is rapid.MakeCheck with the test's seed.
func MakeCheck(property func(*rapid.T)) func(*testing.T) {
	return func(t *testing.T) { Check(t, property) }
}
