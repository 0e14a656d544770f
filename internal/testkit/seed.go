// SPDX-License-Identifier: Apache-2.0

package testkit

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Seed returns the seed for a test's random choices: 1, or a random one in the long tier. A test that fails logs it, and
// SEED in the environment sets it.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, given := givenSeed(t)
	if !given && Long() {
		seed = 1 + rand.Uint64N(1<<40)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("SEED=%d", seed)
		}
	})
	return seed
}

// Seeds returns n consecutive seeds from [Seed] on, for a test that names the one that fails. With SEED it returns only that one.
func Seeds(t testing.TB, n int) []uint64 {
	t.Helper()
	if seed, given := givenSeed(t); given {
		return []uint64{seed}
	}
	first, seeds := Seed(t), make([]uint64, n)
	for i := range seeds {
		seeds[i] = first + uint64(i)
	}
	return seeds
}

// Rand returns a random source with the seed that [Seed] chooses.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	return rand.New(rand.NewPCG(Seed(t), 0))
}

func givenSeed(t testing.TB) (seed uint64, given bool) {
	t.Helper()
	text := os.Getenv("SEED")
	if text == "" {
		return 1, false
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("SEED: %v", err)
	}
	return seed, true
}
