// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"cmp"

	"github.com/millrace/millrace/opt"
)

// Number is the constraint of the numeric aggregators, such as [Sum].
type Number interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 |
		~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 |
		~float32 | ~float64
}

// Count counts the values.
func Count[V any]() Full[V, int64] {
	return Of(func() int64 { return 0 }, func(n int64, _ V) int64 { return n + 1 }).inAnyOrder().
		Merge(func(a, b int64) int64 { return a + b }).
		Remove(func(n int64, _ V) int64 { return n - 1 })
}

// Min keeps the smallest result of f, or none if there is no value. As with Go's min, one NaN makes the result NaN.
func Min[V any, N cmp.Ordered](f func(V) N) Mergeable[V, opt.V[N]] {
	return best(f, func(a, b N) N { return min(a, b) })
}

// Max keeps the largest result of f, or none if there is no value. As with Go's max, one NaN makes the result NaN.
func Max[V any, N cmp.Ordered](f func(V) N) Mergeable[V, opt.V[N]] {
	return best(f, func(a, b N) N { return max(a, b) })
}

func best[V, N any](f func(V) N, better func(a, b N) N) Mergeable[V, opt.V[N]] {
	merge := func(a, b opt.V[N]) opt.V[N] {
		switch {
		case !a.OK:
			return b
		case !b.OK:
			return a
		}
		return opt.Some(better(a.Value, b.Value))
	}
	return Of(opt.None[N], func(a opt.V[N], v V) opt.V[N] { return merge(a, opt.Some(f(v))) }).inAnyOrder().
		Merge(merge)
}

// First keeps the value that arrived first. It cannot merge, because two aggregates do not show which value arrived
// earlier.
func First[V any]() Aggregator[V, opt.V[V]] {
	return Of(opt.None[V], func(a opt.V[V], v V) opt.V[V] {
		if a.OK {
			return a
		}
		return opt.Some(v)
	}, replacing[opt.V[V]]{})
}

// Last keeps the value that arrived last. Like [First], it cannot merge.
func Last[V any]() Aggregator[V, opt.V[V]] {
	return Of(opt.None[V], func(_ opt.V[V], v V) opt.V[V] { return opt.Some(v) }, replacing[opt.V[V]]{})
}

// Collect keeps all values in arrival order. Merging concatenates two aggregates. The aggregate grows with each value
// and is always written whole, so limit the size of the group, for example with a window.
func Collect[V any]() Mergeable[V, []V] {
	return Of(func() []V { return nil }, func(a []V, v V) []V { return append(a, v) }, appending[V]{}).
		Merge(func(a, b []V) []V { return append(a, b...) })
}
