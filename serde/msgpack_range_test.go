// SPDX-License-Identifier: Apache-2.0

package serde_test

import (
	"math"
	"strings"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
)

// readAs returns the error of reading the MessagePack of v as a T.
func readAs[T any](t *testing.T, v any) error {
	t.Helper()
	b, err := msgpack.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	_, err = mustFor[T](t).Decode(b)
	return err
}

func TestANumberThatDoesNotFitIsAnError(t *testing.T) {
	type fields = map[string]any
	type Small struct{ N int32 }
	type tree struct {
		N    uint32
		Next *tree
	}
	type embedding struct{ *Small }
	for i, tt := range []struct {
		err  error
		want string // "": it fits
	}{
		{readAs[Small](t, fields{"N": int64(5_000_000_000)}), "field N: 5000000000 does not fit into int32"},
		{readAs[Small](t, fields{"N": int64(math.MinInt32), "Gone": int64(1 << 40)}), ""},
		{readAs[Small](t, fields{"N": uint64(math.MaxInt32), "Gone": nil}), ""},
		{readAs[Small](t, []any{int64(1 << 31)}), "does not fit into int32"},
		{readAs[struct{ N uint64 }](t, fields{"N": -1}), "-1 does not fit into uint64"},
		{readAs[struct{ N int64 }](t, fields{"N": uint64(1 << 63)}), "9223372036854775808 does not fit into int64"},
		{readAs[tree](t, fields{"Next": fields{"N": -1}}), "field Next: field N: -1 does not fit into uint32"},
		{readAs[tree](t, fields{"N": uint32(math.MaxUint32), "Next": nil}), ""},
		{readAs[[]embedding](t, []fields{{"N": int64(1 << 40)}}), "does not fit into int32"},
		{readAs[map[int8]string](t, map[int]string{128: "a"}), "128 does not fit into int8"},
		{readAs[map[float64][2]uint16](t, map[float64][]int{1: {1, 1 << 16}}), "65536 does not fit into uint16"},
	} {
		if (tt.err == nil) != (tt.want == "") || tt.err != nil && !strings.Contains(tt.err.Error(), tt.want) {
			t.Errorf("%d: got %v, want %q", i, tt.err, tt.want)
		}
	}
}
