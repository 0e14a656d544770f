// SPDX-License-Identifier: Apache-2.0

package crashsim

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/state/pebble"
	"github.com/millrace/millrace/state/rocksdb"
)

// Seeded returns a random source. A test that fails logs the seed, and SEED in the environment sets it.
func Seeded(t testing.TB) *rand.Rand {
	t.Helper()
	seed := rand.Uint64()
	if s := os.Getenv("SEED"); s != "" {
		var err error
		if seed, err = strconv.ParseUint(s, 10, 64); err != nil {
			t.Fatalf("SEED: %v", err)
		}
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("SEED=%d", seed)
		}
	})
	return rand.New(rand.NewPCG(seed, 0))
}

// Backends returns the backends of this build by name, with small buffers.
func Backends() map[string]func(dir string) state.Backend {
	all := map[string]func(dir string) state.Backend{
		"memory": func(string) state.Backend { return state.Memory() },
		"pebble": func(dir string) state.Backend {
			return pebble.At(dir, pebble.BlockCache(1<<20), pebble.WriteBuffer(1<<20))
		},
	}
	if rocksdb.Built {
		all["rocksdb"] = func(dir string) state.Backend {
			return rocksdb.At(dir, rocksdb.BlockCache(1<<20), rocksdb.WriteBuffers(1<<20))
		}
	}
	return all
}

// Trials runs a property n times in memory, with the seeds from 0 on, as subtests that are named after the seed. With
// MILLRACE_TIER=long there are 50 times as many, and a few on each backend. It ends at the first one that fails.
func Trials(t *testing.T, n int, property func(t *testing.T, rnd *rand.Rand, cfg Config)) {
	t.Helper()
	try := func(name string, n int, cfg Config) {
		for seed := 0; seed < n && !t.Failed(); seed++ {
			t.Run(name+"-"+strconv.Itoa(seed), func(t *testing.T) { property(t, rand.New(rand.NewPCG(uint64(seed), 0)), cfg) })
		}
	}
	if testkit.Long() {
		n *= 50
		for name, at := range Backends() {
			try(name, 3, Config{Stores: at})
		}
	}
	try("seed", n, Config{})
}
