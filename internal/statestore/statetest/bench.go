// SPDX-License-Identifier: Apache-2.0

package statetest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// BenchRestore restores a store of counts from a changelog that has each key twice, in an order that defeats caches.
func BenchRestore(b *testing.B, r Rig) {
	for _, keys := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprintf("keys=%d", keys), func(b *testing.B) {
			log := changelog(2*keys, keys)
			b.ReportAllocs()
			for b.Loop() {
				benchRestore(b, r, log)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(log)), "ns/record")
		})
	}
}

func changelog(records, keys int) []statestore.Change {
	log := make([]statestore.Change, records)
	for i := range log {
		key := uint64(uint32(i%keys) * 2654435761)
		log[i] = statestore.Change{
			Key: binary.BigEndian.AppendUint64(nil, key), Value: binary.BigEndian.AppendUint64(nil, uint64(i)), Timestamp: int64(i),
		}
	}
	return log
}

func benchRestore(b *testing.B, r Rig, log []statestore.Change) {
	const batch = 20_000
	k := r.open(b, b.TempDir())
	s := statestore.OpenKeyValue("counts", serde.Int64, serde.Int64, k.base(b, "counts"), statestore.Options{})
	for i := 0; i < len(log); i += batch {
		end := min(i+batch, len(log))
		if err := statestore.CoreOf(s).Restore(log[i:end], statestore.Header{Position: int64(end)}); err != nil {
			b.Fatal(err)
		}
	}
	if err := statestore.CoreOf(s).Restored(); err != nil {
		b.Fatal(err)
	}
	for _, close := range []func() error{statestore.CoreOf(s).Close, k.db.Close, k.backend.Close} {
		if err := close(); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchCold updates counts in a store that is five times as large as its memory budget: first each key once in shuffled
// order, then random keys. The given function must return a backend without memory limits of its own.
func BenchCold(b *testing.B, at func(dir string) statestore.Backend) {
	const keys, prime = 1_280_000, 7_368_787
	for b.Loop() {
		backend, budget := at(b.TempDir()), statestore.NewBudget(10<<20)
		backend.(statestore.Budgeted).UseBudget(budget, 1)
		k := Rig{At: func(string) statestore.Backend { return backend }}.open(b, "")
		s := statestore.OpenKeyValue("counts", serde.Bytes, serde.Int64, k.base(b, "counts"), statestore.Options{Budget: budget})
		random := rand.New(rand.NewPCG(1, 2))
		benchCounts(b, s, "ns/new-key", keys, func(i int64) int64 { return i * prime % keys })
		benchCounts(b, s, "ns/known-key", keys/2, func(int64) int64 { return random.Int64N(keys) })
		if err := errors.Join(statestore.CoreOf(s).Close(), backend.Close()); err != nil {
			b.Fatal(err)
		}
	}
}

// benchCounts counts records, prefetching and committing as the engine does, and reports the time per record.
func benchCounts(b *testing.B, s *statestore.KeyValueStore[[]byte, int64], unit string, records int64, key func(i int64) int64) {
	const hinted, committed, fetched = 64, 4096, 8192
	began, fetch, warm := b.Elapsed(), make([][]byte, fetched), statestore.KeyValueCoreOf(statestore.CoreOf(s)).Prefetcher()
	for i := int64(0); i < records; i += hinted {
		for j := 0; i%fetched == 0 && j < fetched; j++ {
			fetch[j] = fmt.Appendf(fetch[j][:0], "k%08d", key(i+int64(j)))
		}
		next := fetch[i%fetched:][:hinted]
		warm(next, slices.Values(fetch[i%fetched+hinted:]))
		for _, k := range next {
			c, err := s.Cell(k)
			if err != nil {
				b.Fatal(err)
			}
			s.Set(c, c.Value+1, i)
		}
		if i%committed == 0 {
			l, err := statestore.CoreOf(s).Seal()
			if err := errors.Join(err, statestore.CoreOf(s).Commit(l, header(i))); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(float64(b.Elapsed()-began)/float64(records), unit)
}
