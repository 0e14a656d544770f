// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"encoding/json"
	"encoding/json/jsontext"
	"math"
	"strconv"

	"github.com/millrace/millrace/internal/dsl/aggtraits"
	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/opt"
)

// Average computes the arithmetic mean of the numbers that f returns. NaNs and infinities are skipped. The sum is a
// float64 that rounds as described for [Sum], so it is exact in the groups of a table.
func Average[V any, N Number](f func(V) N) Full[V, Mean] {
	g := Of(zero[Mean], func(m Mean, v V) Mean { return m.add(float64(f(v)), 1) }).
		checked("Average", f != nil, nil).
		Merge(func(a, b Mean) Mean { return a.plus(b) }).
		Remove(func(m Mean, v V) Mean { return m.add(-float64(f(v)), -1) })
	aggtraits.Of[V, Mean](g.adder).Exact = func(m Mean, sum *exactsum.Sum, out, in opt.V[V]) Mean {
		sum.Resume(m.Sum)
		if out.OK {
			m = m.addExactly(sum, -float64(f(out.Value)), -1)
		}
		if in.OK {
			m = m.addExactly(sum, float64(f(in.Value)), 1)
		}
		return Mean{sum.Rounded(64), m.Count}
	}
	return g
}

// A Mean is the result of [Average]: the sum of the numbers, and their count.
type Mean struct {
	Sum   float64 `json:"sum"`
	Count int64   `json:"count"`
}

// Value returns the mean, or 0 if there are no values.
func (m Mean) Value() float64 {
	if m.Count == 0 {
		return 0
	}
	return m.Sum / float64(m.Count)
}

// MarshalJSON returns {"mean":4.5,"sum":9,"count":2}.
func (m Mean) MarshalJSON() ([]byte, error) {
	if !finite(m.Sum) {
		return json.Marshal(m.Sum) // for its error
	}
	text := jsontext.AppendFloat(append(make([]byte, 0, 96), `{"mean":`...), m.Value(), 64)
	text = jsontext.AppendFloat(append(text, `,"sum":`...), m.Sum, 64)
	return append(strconv.AppendInt(append(text, `,"count":`...), m.Count, 10), '}'), nil
}

func (m Mean) add(x float64, n int64) Mean {
	switch {
	case !finite(x):
		return m
	case m.Count+n <= 0:
		return Mean{} // discard the rounding errors that are left in the sum
	}
	return m.plus(Mean{x, n})
}

func (m Mean) plus(other Mean) Mean {
	checkFloatSum(m.Sum, other.Sum, m.Sum+other.Sum, 64)
	return Mean{m.Sum + other.Sum, m.Count + other.Count}
}

// addExactly is like add, but keeps the sum in the exact accumulator sum.
func (m Mean) addExactly(sum *exactsum.Sum, x float64, n int64) Mean {
	switch {
	case !finite(x):
	case m.Count+n <= 0:
		sum.Set(exactsum.Sum{})
		m.Count = 0
	default:
		sum.Add(x)
		m.Count += n
	}
	return m
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }
