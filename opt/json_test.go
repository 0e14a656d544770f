// SPDX-License-Identifier: Apache-2.0

package opt_test

import (
	"encoding/json"
	"math"
	"strings"
	"testing"

	"github.com/millrace/millrace/opt"
)

func sameJSON[T comparable](t *testing.T, values ...T) {
	t.Helper()
	for _, v := range values {
		got, err := opt.Some(v).MarshalJSON()
		if want, wantErr := json.Marshal(v); string(got) != string(want) || (err == nil) != (wantErr == nil) {
			t.Errorf("%#v is written as %s, %v; want %s, %v", v, got, err, want, wantErr)
		}
	}
	for _, text := range append(strings.Fields(`0 -0 1 1.0 1e2 -1.5 1e400 9223372036854775807 9223372036854775808 +1 01 1. .5 0x10 NaN Inf "ab true false [] {} "" "1" "NaN" "a" "<é>" "\n" "\u0061" "\""`), "\"\xff\"", ` "a"`, `"a" `, "1 ") {
		var got opt.V[T]
		var want T
		err, wantErr := got.UnmarshalJSON([]byte(text)), json.Unmarshal([]byte(text), &want)
		if (err == nil) != (wantErr == nil) || got.OK != (err == nil) || got.OK && got.Value != want {
			t.Errorf("%s is read as %#v, %v; want %#v, %v", text, got, err, want, wantErr)
		}
	}
}

func TestAValueHasTheJSONOfItsType(t *testing.T) {
	sameJSON(t, true, false)
	sameJSON(t, 0, -7, math.MaxInt)
	sameJSON[int64](t, 0, math.MinInt64)
	sameJSON(t, 0, math.Copysign(0, -1), 0.1, 1e-6, 1e-7, 1e20, 1e21, -math.MaxFloat64, math.NaN(), math.Inf(1))
	sameJSON(t, "", "plain text", "<", ">", "&", `"`, `\`, "\n", "\x7f", "é", "\u2028")
}
