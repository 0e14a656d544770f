// SPDX-License-Identifier: Apache-2.0

package indexkey_test

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/statestore/indexkey"
)

// checkAscending checks values that are given in ascending order: their keys sort alike whatever follows them, can be cut
// off again, and are found by the text of their JSON.
func checkAscending[I any](t *testing.T, values ...I) {
	t.Helper()
	typ := indexkey.TypeOf(reflect.TypeFor[I]())
	for i, v := range values {
		key := indexkey.Append(nil, v)
		for j, other := range values {
			if got := bytes.Compare(append(bytes.Clone(key), 0xff), append(indexkey.Append(nil, other), 0xff)); got != cmp.Compare(i, j) {
				t.Errorf("%v and %v compare as %d", v, other, got)
			}
		}
		if cut, rest, ok := typ.Cut(append(bytes.Clone(key), "\x00\x01row"...)); !ok || !bytes.Equal(cut, key) || string(rest) != "\x00\x01row" {
			t.Errorf("%v is cut into %x and %q", v, cut, rest)
		}
		shown, err := typ.JSON(key)
		text := string(shown)
		_ = json.Unmarshal(shown, &text) // removes the quotes of a string
		if parsed, err2 := typ.Parse(text); err != nil || err2 != nil || !bytes.Equal(parsed, key) {
			t.Errorf("%v is shown as %s, which is read as %x: %v, %v", v, shown, parsed, err, err2)
		}
	}
}

func TestKeysSortLikeTheirValues(t *testing.T) {
	type city string
	checkAscending[city](t, "", "\x00", "\x00\x00", "\x01", "a", "a\x00", "a\x00b", "ab", "é")
	checkAscending[int64](t, math.MinInt64, -256, -1, 0, 1, 255, math.MaxInt64)
	checkAscending[uint64](t, 0, 1, math.MaxInt64+1, math.MaxUint64)
	checkAscending(t, math.NaN(), math.Inf(-1), -1.5, -math.SmallestNonzeroFloat64, 0, 0.1, 1e300, math.Inf(1))
	checkAscending[float32](t, -0.1, 0, 0.1)
	checkAscending(t, false, true)
	checkAscending(t, time.Time{}, time.Unix(-1, 999), time.Unix(0, 0), time.Unix(0, 1), time.Date(9000, 1, 1, 0, 0, 0, 0, time.FixedZone("", 3600)))
}

func TestStoredKeysNeverChange(t *testing.T) {
	for _, c := range []struct {
		got  []byte
		want string
	}{
		{indexkey.Append(nil, "a\x00"), "\x01a\x00\xff\x00\x01"},
		{indexkey.Append(nil, -2), "\x01\x00\xff\xff\xff\xff\xff\xff\xff\xfe"},
		{indexkey.Append(nil, uint8(2)), "\x01\x01\x00\x00\x00\x00\x00\x00\x00\x02"},
		{indexkey.Append(nil, math.Copysign(0, -1)), "\x01\x80\x00\x00\x00\x00\x00\x00\x00"},
		{indexkey.Append(nil, true), "\x01\x01"},
		{indexkey.Append(nil, time.Unix(1, 2)), "\x01\x80\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x02"},
	} {
		if string(c.got) != c.want {
			t.Errorf("got %x, want %x", c.got, c.want)
		}
	}
}

func TestTextOfAnotherTypeIsRejected(t *testing.T) {
	for _, of := range []any{0, 0.0, false, time.Time{}} {
		if _, err := indexkey.TypeOf(reflect.TypeOf(of)).Parse("five"); err == nil || !strings.Contains(err.Error(), `"five" is not`) {
			t.Errorf("%T: %v", of, err)
		}
	}
}

func FuzzCut(f *testing.F) {
	f.Add(indexkey.Append(nil, "a\x00b"))
	f.Add(indexkey.Append(nil, 7))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, of := range []any{"", 0, 0.0, false, time.Time{}} {
			typ := indexkey.TypeOf(reflect.TypeOf(of))
			key, rest, ok := typ.Cut(b)
			if ok && string(key)+string(rest) != string(b) {
				t.Fatalf("%x is cut into %x and %x", b, key, rest)
			}
			if ok && key[0] != indexkey.Failed {
				if _, err := typ.JSON(key); err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}
