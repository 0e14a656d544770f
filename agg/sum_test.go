// SPDX-License-Identifier: Apache-2.0

package agg_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/millrace/millrace/agg"
)

func outcome[N any](f func() N) (text string) {
	defer func() {
		if r := recover(); r != nil {
			text = fmt.Sprint(r)
		}
	}()
	return fmt.Sprint(f())
}

func sumOf[N agg.Number](values ...N) string {
	return outcome(func() N { return fold(agg.Sum(same[N]), values...) })
}

func TestSumsNeitherWrapNorSaturate(t *testing.T) {
	small, unsigned := agg.Sum(same[int8]), agg.Sum(same[uint64])
	for i, c := range []struct{ got, want string }{
		{sumOf[int32](1.5e9, 1.5e9), "overflows int32: let its function return int64"},
		{sumOf[int64](math.MinInt64, -1), "overflows int64"},
		{sumOf[int64](math.MaxInt64, math.MinInt64, 0, -1), "-2"},
		{sumOf[uint64](math.MaxUint64, 1), "overflows uint64"},
		{outcome(func() int8 { return small.Combine(100, 100) }), "overflows int8"},
		{outcome(func() int8 { return small.Subtract(0, -128) }), "overflows int8"},
		{outcome(func() uint64 { return unsigned.Subtract(1, 2) }), "overflows uint64"},
		{outcome(func() int8 { return small.Replace(100, -100, -90) }), "110"},
		{outcome(func() int8 { return small.Replace(100, -100, 0) }), "overflows int8"},
		{sumOf[float32](1<<24, 1), "too coarse to add 1"},
		{sumOf[float32](1, 0, 1e-16, 0.5), "1.5"},
		{sumOf[float32](3e38, 3e38), "beyond the range"},
		{sumOf(1e308, 1e308), "beyond the range"},
		{sumOf(1, math.Inf(1), 1), "+Inf"},
		{outcome(func() agg.Mean { return fold(agg.Average(same[float64]), 1e308, 1e308) }), "beyond the range"},
	} {
		if !strings.Contains(c.got, c.want) {
			t.Errorf("case %d: got %s, want %s", i, c.got, c.want)
		}
	}
}
