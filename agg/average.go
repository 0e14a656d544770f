// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"encoding/json"
	"encoding/json/jsontext"
	"math"
	"strconv"
)

// Average computes the arithmetic mean of f of the values. NaNs and infinities are left out. The sum is a float64, which
// rounds as [Sum] says.
func Average[V any, N Number](f func(V) N) Full[V, Mean] {
	return Of(zero[Mean], func(m Mean, v V) Mean { return m.add(float64(f(v)), 1) }).
		checked("Average", f != nil, nil).
		Merge(func(a, b Mean) Mean { return Mean{a.Sum + b.Sum, a.Count + b.Count} }).
		Remove(func(m Mean, v V) Mean { return m.add(-float64(f(v)), -1) })
}

// A Mean is the result of [Average].
type Mean struct {
	Sum   float64 `json:"sum"`
	Count int64   `json:"count"`
}

// Value returns the mean, 0 if there are no values.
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
		return Mean{} // without the errors of rounding that are left in the sum
	}
	return Mean{m.Sum + x, m.Count + n}
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }
