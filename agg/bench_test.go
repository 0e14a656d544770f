// SPDX-License-Identifier: Apache-2.0

package agg_test

import (
	"encoding"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/agg"
)

// timeRecords adds values to rows in random order, and encodes each row after ten of its records, as commits do.
func timeRecords[V any, A encoding.BinaryMarshaler](b *testing.B, name string, rows int, g agg.Mergeable[V, A], value func(n int) V) {
	for mode, add := range map[string]func(A, V) A{"every update": g.Add, "folded": g.AddOwned} {
		b.Run(name+", "+mode, func(b *testing.B) {
			rnd, all, values := rand.New(rand.NewPCG(1, 2)), make([]A, rows), make([]V, 1<<16)
			for i := range values {
				values[i] = value(rnd.IntN(1 << 30))
			}
			for range 500_000 {
				a := &all[rnd.IntN(rows)]
				*a = g.AddOwned(*a, values[rnd.IntN(len(values))])
			}
			b.ReportAllocs()
			for b.Loop() {
				a := &all[rnd.IntN(rows)]
				if *a = add(*a, values[rnd.IntN(len(values))]); rnd.IntN(10*max(1, 1000/rows)) == 0 {
					_, _ = (*a).MarshalBinary()
				}
			}
		})
	}
}

func mergeable[V, A any](g agg.Full[V, A]) agg.Mergeable[V, A] {
	return agg.Of(g.Init, g.AddOwned, agg.InPlace(g.Own)).Merge(g.CombineOwned)
}

func BenchmarkAggregates(b *testing.B) {
	number := func(n int) int { return n }
	id := func(of int) func(int) string { return func(n int) string { return fmt.Sprintf("%036d", n%of) } }
	ids := mergeable(agg.DistinctCount(func(id string) string { return id }))
	timeRecords(b, "top 10", 2000, agg.Top(10, number), number)
	timeRecords(b, "quantiles", 2000, mergeable(agg.Quantiles(number)), func(n int) int { return 10 + n%1000 })
	timeRecords(b, "50 ids", 2000, ids, id(50))
	timeRecords(b, "20,000 ids", 4, ids, id(20_000))
	timeRecords(b, "estimate of 1000", 500, agg.ApproxDistinctCount(number), number)
}

func BenchmarkMergeOfEstimates(b *testing.B) {
	g := agg.ApproxDistinctCount(func(n int) int { return n })
	var all, some agg.Estimate
	for n := range 5000 {
		if all = g.Add(all, n); n%10 == 0 {
			some = g.Add(some, n+500)
		}
	}
	for b.Loop() {
		g.Combine(all, some)
	}
}

func BenchmarkMergeAndRead(b *testing.B) {
	g := agg.DistinctCount(func(n int) int { return n })
	for _, sizes := range [][2]int{{20, 2}, {20, 20}, {1000, 90}, {1000, 1000}} {
		var both [2]agg.Distinct
		for i, size := range sizes {
			for n := range size {
				both[i] = g.Add(both[i], n*(7+i)%2003)
			}
		}
		b.Run(fmt.Sprintf("merge %d and %d", sizes[0], sizes[1]), func(b *testing.B) {
			for b.Loop() {
				g.Combine(both[0], both[1])
			}
		})
		stored, _ := both[1].MarshalBinary()
		b.Run(fmt.Sprint("read ", sizes[1]), func(b *testing.B) {
			for b.Loop() {
				if err := both[1].UnmarshalBinary(stored); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
