// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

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
	want = append(want, plan.Raw{Offset: int64(len(want)), Epoch: -1, Headers: []plan.Header{{Key: "long", Value: make([]byte, 1<<21)}}})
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

func TestHeadersOfAllLengthsAndNumbersAreWrittenAsByTheClient(t *testing.T) {
	text := strings.Repeat("abcdefghijklmnopqrstuvwxyz", 400)
	for _, n := range []int{0, 1, 7, 8, 9, 16, 17, 63, 64, 127, 128, 8191, 8192} {
		for _, headers := range [][]plan.Header{
			{{Key: text[:n], Value: []byte("v")}},
			{{Key: "k", Value: []byte(text[:n])}, {Key: "null"}},
			make([]plan.Header, n),
		} {
			var theirs kmsg.Record
			for _, h := range headers {
				theirs.Headers = append(theirs.Headers, kmsg.Header{Key: h.Key, Value: h.Value})
			}
			want := theirs.AppendTo(nil)[6:] // the fields before them have one byte each
			room := make([]byte, len(want)+16)
			if got := AppendHeaders(room[:0], headers...); len(got) != len(want) || !bytes.Equal(room, append(want, make([]byte, 16)...)) {
				t.Errorf("%d: %.40x is written, want %.40x and nothing behind it", n, got, want)
			}
		}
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

// varied returns records with none to three headers, of which the second is null in every other one.
func varied(n int) (records []plan.Raw) {
	for i := range n {
		r := plan.Raw{Offset: int64(i), Epoch: -1}
		for j := range i % 7 % 4 {
			r.Headers = append(r.Headers, plan.Header{Key: fmt.Sprint("h", j), Value: fmt.Append(nil, i)})
		}
		if len(r.Headers) > 1 && i%2 == 0 {
			r.Headers[1].Value = nil
		}
		records = append(records, r)
	}
	return records
}

func TestLentHeadersAreRightUntilTheNextPieceWhichUsesTheirMemory(t *testing.T) {
	want := varied(20_000)
	want[700].Headers = make([]plan.Header, 3*lentHeaders)
	src := append(built(want...), "an incomplete batch"...)
	f, err := Begin(src, 0, nil, nil, 300)
	f.More.LendHeaders()
	places := map[*plan.Header]bool{}
	for piece := f.Records; len(piece) > 0; piece, err = f.More.Next() {
		if !reflect.DeepEqual(piece, want[:len(piece)]) {
			t.Fatalf("the records from %d on differ", want[0].Offset)
		}
		first := slices.IndexFunc(piece, func(r plan.Raw) bool { return r.Headers != nil })
		want, places[&piece[first].Headers[0]] = want[len(piece):], true
	}
	if err != nil || len(want) > 0 || len(places) > 5 { // the memory grows a few times
		t.Errorf("%d records are missing, and the pieces begin at %d places: %v", len(want), len(places), err)
	}
}
