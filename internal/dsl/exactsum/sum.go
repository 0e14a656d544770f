// SPDX-License-Identifier: Apache-2.0

// Package exactsum adds and subtracts floats without rounding, so that removing a value exactly undoes adding it.
package exactsum

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/millrace/millrace/serde"
)

// ErrOverflow means that a sum of finite values is not finite.
var ErrOverflow = errors.New("the sum is beyond the range of its float type: add up float64, or scale the values down")

// A Sum holds an exact sum together with its last rounded result. The zero Sum is the sum of no values.
type Sum struct {
	result    float64   // as of the last call of Resume or Rounded
	parts     []float64 // sum of the finite values as a Shewchuk expansion: non-zero, ascending in magnitude, non-overlapping
	nonFinite [3]int64  // how many values are NaN, +Inf and -Inf
	fields    []Sum     // see [Sum.Field]; if there are any, the other members are unused
}

// unknownCount is used in Sum.nonFinite when a sum resumes from a NaN or an infinity, and does not know how many values
// caused it. It is so large that removals never bring it down to 0.
const unknownCount = 1 << 60

// Set makes s a copy of from, reusing the memory of s.
func (s *Sum) Set(from Sum) {
	fields := slices.Grow(s.fields[:0], len(from.fields))[:len(from.fields)]
	for i := range fields {
		fields[i].Set(from.fields[i])
	}
	from.parts, from.fields = append(s.parts[:0], from.parts...), fields
	*s = from
}

// Field returns the i-th sum of an aggregate that has several. The pointer is valid until the next call.
func (s *Sum) Field(i int) *Sum {
	for len(s.fields) <= i {
		s.fields = append(s.fields, Sum{})
	}
	return &s.fields[i]
}

// Merge adds the finite values of other. It panics as Add does.
func (s *Sum) Merge(other Sum) {
	for _, part := range other.parts {
		s.Add(part)
	}
}

// Resume prepares s to continue from a stored result. If the last result of s differs, s is reset to the stored one.
func (s *Sum) Resume(result float64) {
	if s.result == result || math.IsNaN(s.result) && math.IsNaN(result) {
		return
	}
	s.Set(Sum{result: result})
	if n := s.counter(result); n != nil {
		*n = unknownCount
	} else {
		s.Add(result)
	}
}

// counter returns the counter for x if x is not finite, else nil.
func (s *Sum) counter(x float64) *int64 {
	switch {
	case math.IsNaN(x):
		return &s.nonFinite[0]
	case x > math.MaxFloat64:
		return &s.nonFinite[1]
	case x < -math.MaxFloat64:
		return &s.nonFinite[2]
	}
	return nil
}

// Add adds x. On overflow it panics with [ErrOverflow], and leaves s unusable.
func (s *Sum) Add(x float64) {
	if n := s.counter(x); n != nil {
		*n++
		return
	}
	kept := s.parts[:0]
	for _, part := range s.parts {
		var lost float64
		if x, lost = twoSum(x, part); lost != 0 {
			kept = append(kept, lost)
		}
	}
	if s.counter(x) != nil {
		panic(ErrOverflow)
	}
	if s.parts = kept; x != 0 {
		s.parts = append(kept, x)
	}
}

// Remove subtracts an x that was added before. It panics as Add does.
func (s *Sum) Remove(x float64) {
	if n := s.counter(x); n != nil {
		*n = max(*n-1, 0)
	} else {
		s.Add(-x)
	}
}

// twoSum returns a+b and its rounding error.
func twoSum(a, b float64) (sum, lost float64) {
	if math.Abs(a) < math.Abs(b) {
		a, b = b, a
	}
	sum = a + b
	return sum, b - (sum - a)
}

// Rounded returns the sum rounded to a float of 32 or 64 bits. It panics with [ErrOverflow] if the sum does not fit.
func (s *Sum) Rounded(bits int) float64 {
	switch nan, above, below := s.nonFinite[0] > 0, s.nonFinite[1] > 0, s.nonFinite[2] > 0; {
	case nan || above && below:
		s.result = math.NaN()
	case above:
		s.result = math.Inf(1)
	case below:
		s.result = math.Inf(-1)
	default:
		if s.result = s.nearest(); bits == 32 {
			s.result = float64(float32(s.result))
		}
		if s.counter(s.result) != nil {
			panic(ErrOverflow)
		}
	}
	return s.result
}

// nearest returns the float64 that is nearest to the sum of the parts.
func (s *Sum) nearest() float64 {
	var sum, lost float64
	i := len(s.parts)
	for i > 0 && lost == 0 {
		i--
		sum, lost = twoSum(sum, s.parts[i])
	}
	if i > 0 && (lost < 0) == (s.parts[i-1] < 0) { // if the last addition was a tie, the smaller parts break it
		if neighbor := sum + 2*lost; neighbor-sum == 2*lost {
			return neighbor
		}
	}
	return sum
}

// Redundant reports whether the rounded result is exact, so that s need not be stored.
func (s *Sum) Redundant() bool {
	for i := range s.fields {
		if !s.fields[i].Redundant() {
			return false
		}
	}
	return s.nonFinite == [3]int64{} && (len(s.parts) == 0 || len(s.parts) == 1 && s.parts[0] == s.result)
}

// The first byte of a stored Sum.
const (
	formatSingle = 1
	formatFields = 2
)

var errDamaged = errors.New("the bytes are not a valid exact sum")

// Serde encodes a Sum for a store. docs/reference/store.md describes the format.
var Serde = serde.Serde[Sum]{Name: "exact-sum", Append: appendSum, Decode: decodeSum}

func appendSum(dst []byte, s Sum) ([]byte, error) {
	if len(s.fields) > 0 {
		return appendFields(dst, s.fields), nil
	}
	dst = append(dst, formatSingle)
	for _, n := range s.nonFinite {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	dst = binary.BigEndian.AppendUint64(dst, math.Float64bits(s.result))
	for _, part := range s.parts {
		dst = binary.BigEndian.AppendUint64(dst, math.Float64bits(part))
	}
	return dst, nil
}

func decodeSum(src []byte) (s Sum, _ error) {
	if len(src) > 1 && src[0] == formatFields {
		return decodeFields(src[1:])
	}
	if len(src) == 0 || src[0] != formatSingle {
		return s, errDamaged
	}
	src = src[1:]
	for i := range s.nonFinite {
		n, size := binary.Uvarint(src)
		if size <= 0 || n > math.MaxInt64 {
			return s, errDamaged
		}
		s.nonFinite[i], src = int64(n), src[size:]
	}
	if len(src) == 0 || len(src)%8 != 0 {
		return s, errDamaged
	}
	floats := make([]float64, len(src)/8)
	for i := range floats {
		floats[i] = math.Float64frombits(binary.BigEndian.Uint64(src[8*i:]))
	}
	s.result, s.parts = floats[0], floats[1:]
	return s, nil
}

func appendFields(dst []byte, fields []Sum) []byte {
	dst = append(dst, formatFields)
	for _, field := range fields {
		at := len(dst)
		dst, _ = appendSum(append(dst, 0, 0, 0, 0), field) // never fails
		binary.BigEndian.PutUint32(dst[at:], uint32(len(dst)-at-4))
	}
	return dst
}

func decodeFields(src []byte) (s Sum, _ error) {
	for len(src) > 0 {
		if len(src) < 4 || int64(binary.BigEndian.Uint32(src)) > int64(len(src)-4) {
			return s, errDamaged
		}
		end := 4 + int(binary.BigEndian.Uint32(src))
		field, err := decodeSum(src[4:end])
		if err != nil {
			return s, err
		}
		s.fields, src = append(s.fields, field), src[end:]
	}
	return s, nil
}
