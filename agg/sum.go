// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"fmt"
	"math"
	"reflect"

	"github.com/millrace/millrace/internal/dsl/aggtraits"
	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/opt"
)

// Sum adds up the numbers that f returns. A sum that overflows N is an error, which the aggregation's error policy
// handles.
//
// When a table is aggregated, a sum of floats is the exact sum of the group's current rows, rounded once. So a NaN, an
// infinity or an outlier leaves no trace after its row changes. A float32 sum over a stream without windows is exact
// too. Other float sums round with each value, and it is an error if a float32 sum has grown so large that a value no
// longer changes it.
func Sum[V any, N Number](f func(V) N) Full[V, N] {
	t := reflect.TypeFor[N]()
	if t.Kind() == reflect.Float32 || t.Kind() == reflect.Float64 {
		return floatSum(f, t.Bits())
	}
	g := Of(zero[N], func(sum N, v V) N { return fitting(plus(sum, f(v))) }).inAnyOrder().
		Merge(func(a, b N) N { return fitting(plus(a, b)) }).
		Remove(func(sum N, v V) N { return fitting(minus(sum, f(v))) })
	aggtraits.Of[V, N](g.adder).Narrow = t.Bits() < 64
	g.replace = func(sum N, out, in V) N {
		sum, wrapped := minus(sum, f(out))
		sum, wrappedBack := plus(sum, f(in))
		return fitting(sum, wrapped != wrappedBack)
	}
	return g
}

func plus[N Number](a, b N) (sum N, wrapped bool) { return a + b, (a+b < a) != (b < 0) }

func minus[N Number](a, b N) (difference N, wrapped bool) { return a - b, (a-b > a) != (b < 0) }

func fitting[N Number](sum N, wrapped bool) N {
	if wrapped {
		panic(overflowError("Sum", reflect.TypeFor[N]()))
	}
	return sum
}

func overflowError(maker string, t reflect.Type) error {
	cure := "int64"
	if t.Bits() == 64 {
		cure = "float64, or larger units"
	}
	return fmt.Errorf("agg.%s: the sum overflows %v: let its function return %s", maker, t, cure)
}

func floatSum[V any, N Number](f func(V) N, bits int) Full[V, N] {
	add := func(a, b N) N {
		sum := a + b
		checkFloatSum(float64(a), float64(b), float64(sum), bits)
		return sum
	}
	g := Of(zero[N], func(sum N, v V) N { return add(sum, f(v)) }).
		Merge(add).
		Remove(func(sum N, v V) N { return add(sum, -f(v)) })
	traits := aggtraits.Of[V, N](g.adder)
	traits.Drifts = bits == 32
	traits.Exact = func(a N, sum *exactsum.Sum, out, in opt.V[V]) N {
		sum.Resume(float64(a))
		if out.OK {
			sum.Remove(float64(f(out.Value)))
		}
		if in.OK {
			sum.Add(float64(f(in.Value)))
		}
		return N(sum.Rounded(bits))
	}
	return g
}

// A value that is less than negligible times the sum may be rounded away: a billion of them change the sum by 0.1%.
const negligible = 0x1p-40

// checkFloatSum panics if sum, the result of a+b, has overflowed or has rounded b away. bits is 32 or 64.
func checkFloatSum(a, b, sum float64, bits int) {
	switch {
	case !finite(sum) && finite(a) && finite(b):
		panic(exactsum.ErrOverflow)
	case bits == 32 && sum == a && math.Abs(b) > math.Abs(a)*negligible:
		panic(fmt.Errorf("agg.Sum: a float32 of %g is too coarse to add %g: let its function return float64", a, b))
	}
}
