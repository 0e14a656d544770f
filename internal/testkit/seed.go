// SPDX-License-Identifier: Apache-2.0

package testkit

import (
	"hash/crc32"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// Seed returns the seed for a test's random choices. It is 0, except with MILLRACE_TIER=long, where it is random. The
// environment variable SEED overrides both. A failing test logs its seed.
func Seed(t testing.TB) uint64 {
	t.Helper()
	var seed uint64
	if text := os.Getenv("SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("SEED: %v", err)
		}
	} else if Long() {
		seed = rand.Uint64N(1 << 40)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("SEED=%d", seed)
		}
	})
	return seed
}

// Seeds returns n consecutive seeds, starting at [Seed].
func Seeds[N int | uint64](t testing.TB, n N) []uint64 {
	t.Helper()
	first, seeds := Seed(t), make([]uint64, n)
	for i := range seeds {
		seeds[i] = first + uint64(i)
	}
	return seeds
}

// sources counts the random sources that each running test has asked for.
var sources = struct {
	sync.Mutex
	count map[testing.TB]uint64
}{count: map[testing.TB]uint64{}}

// Rand returns a random source seeded from [Seed]. Each test, and each call within a test, gets a different sequence.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	sources.Lock()
	defer sources.Unlock()
	sources.count[t]++
	t.Cleanup(func() {
		sources.Lock()
		defer sources.Unlock()
		delete(sources.count, t)
	})
	return rand.New(rand.NewPCG(Seed(t), sources.count[t]<<32|uint64(crc32.ChecksumIEEE([]byte(t.Name())))))
}
