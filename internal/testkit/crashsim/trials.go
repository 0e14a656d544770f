// SPDX-License-Identifier: Apache-2.0

package crashsim

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/state/pebble"
	"github.com/millrace/millrace/state/rocksdb"
)

// Backends returns the state store backends of this build by name, configured with small buffers.
func Backends() map[string]func(dir string) statestore.Backend {
	all := map[string]func(dir string) statestore.Backend{
		"memory": func(string) statestore.Backend { return statestore.Memory() },
		"pebble": func(dir string) statestore.Backend {
			return statestore.BackendOf(pebble.At(dir, pebble.BlockCache(1<<20), pebble.WriteBuffer(1<<20)))
		},
	}
	if rocksdb.Built {
		all["rocksdb"] = func(dir string) statestore.Backend {
			return statestore.BackendOf(rocksdb.At(dir, rocksdb.BlockCache(1<<20), rocksdb.WriteBuffers(1<<20)))
		}
	}
	return all
}

// Trials runs a property n times with in-memory stores, as subtests named after their seeds. With MILLRACE_TIER=long it
// runs 50 times as many, and also a few with each store backend. Trials stops at the first failure.
func Trials(t *testing.T, n int, property func(t *testing.T, rnd *rand.Rand, cfg Config)) {
	t.Helper()
	try := func(name string, n int, cfg Config) {
		for _, seed := range testkit.Seeds(t, n) {
			if t.Failed() {
				return
			}
			t.Run(fmt.Sprint(name, "-", seed), func(t *testing.T) { property(t, rand.New(rand.NewPCG(seed, 0)), cfg) })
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
