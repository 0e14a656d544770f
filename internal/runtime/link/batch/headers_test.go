// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/plan"
)

func TestHeadersOfAllSizesAreCopiesThatKeepToThemselves(t *testing.T) {
	var want []plan.Raw
	for _, key := range []int{0, 1, 64, 2 * slabBytes} {
		for _, value := range [][]byte{nil, {}, {1}, make([]byte, 64), make([]byte, 2*slabBytes)} {
			for _, n := range []int{1, 2, 0, slabHeaders + 1} {
				r := plan.Raw{Offset: int64(len(want)), Epoch: -1}
				for i := range n {
					r.Headers = append(r.Headers, plan.Header{Key: strings.Repeat(string(rune('a'+i%26)), key), Value: value})
				}
				want = append(want, r)
			}
		}
	}
	want = append(want, plan.Raw{Offset: int64(len(want)), Epoch: -1, Headers: []plan.Header{{Key: "long", Value: make([]byte, tooLong)}}})
	src := append(built(want...), "an incomplete batch"...)
	got, err := Decode(src, 0, nil, nil)
	clear(src)
	for _, r := range got.Records {
		for _, h := range r.Headers {
			_ = append(h.Value, "appended"...)
		}
		_ = append(r.Headers, plan.Header{Key: "appended"})
	}
	if err != nil || !reflect.DeepEqual(got.Records, want) {
		t.Errorf("%d of %d records are read, and not as they were written: %v", len(got.Records), len(want), err)
	}
}

func TestHeadersOfNeighboursShareAllocations(t *testing.T) {
	var records []plan.Raw
	for i := range 1000 {
		records = append(records, plan.Raw{Headers: []plan.Header{{Key: "trace", Value: fmt.Appendf(nil, "%055d", i)}, {Key: "null"}}})
	}
	src := built(records...)
	if n := testing.AllocsPerRun(10, func() { _, _ = Decode(src, 0, nil, nil) }); n > 50 {
		t.Errorf("%v allocations for 1000 records", n)
	}
}

func TestOnlyHeadersOfAFetchThatIsGivenStayInIt(t *testing.T) {
	headers := []plan.Header{{Key: "trace", Value: []byte("1")}, {Key: "null"}}
	src := built(slices.Repeat([]plan.Raw{{Headers: headers}}, 9)...)
	f, err := Begin(src, 0, nil, nil, 1)
	copied, err2 := f.More.Next()
	f.More.Give()
	given, err3 := f.More.Next()
	if err := errors.Join(err, err2, err3); err != nil || !reflect.DeepEqual(given[0].Headers, headers) {
		t.Fatalf("%v, %v", given, err)
	}
	if clear(src); !reflect.DeepEqual(copied[0].Headers, headers) || given[0].Headers[0].Value[0] != 0 {
		t.Errorf("after the fetch is overwritten, a copy has %v and a gift %v", copied[0].Headers, given[0].Headers)
	}
}

func TestDamagedHeadersAreReadAsWithoutTheShortWay(t *testing.T) {
	whole := built(plan.Raw{Headers: []plan.Header{{Key: "a", Value: []byte("bc")}, {Key: "d"}, {}}})
	for at := headBytes; at < len(whole); at++ {
		for b := range 256 {
			body := slices.Concat(whole[headBytes:], make([]byte, 32))[:len(whole)-headBytes]
			body[at-headBytes] = byte(b)
			quick := run{head: headOf(1), body: body, left: 1}
			slow := quick
			for _, got := range quick.readPlain(make([]plan.Raw, 0, 1), 1, new(headerSlab)) {
				if want, err := slow.readAny(); err != nil || !reflect.DeepEqual(got, want) {
					t.Fatalf("%x is read as %v, want %v, %v", body, got, want, err)
				}
			}
		}
	}
}
