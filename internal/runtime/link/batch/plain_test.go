// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/plan"
)

func TestRecordsOfAllSizesAreReadAsTheyWereWritten(t *testing.T) {
	parts := [][]byte{nil, {}, {0}, make([]byte, 63), make([]byte, 64), make([]byte, 9000)}
	var b Builder
	var want []plan.Raw
	for _, delta := range []int64{0, -1, 64, -9000, 1<<27 - 1, 1 << 27, -1 << 35} {
		for _, headers := range [][]plan.Header{nil, {{Key: "h", Value: []byte{0}}}} {
			for i := range len(parts) * len(parts) {
				r := plan.Raw{Key: parts[i/len(parts)], Value: parts[i%len(parts)], Headers: headers, Timestamp: delta, Offset: int64(len(want))}
				b.Add(r.Key, r.Value, r.Timestamp, r.Headers)
				want = append(want, r)
			}
		}
	}
	r := run{head: headOf(len(want)), body: b.buf[headBytes:], left: uint32(len(want)), from: 3}
	if got, err := r.read(make([]plan.Raw, 0, len(want)), len(want), &headerSlab{}); err != nil || !reflect.DeepEqual(got, want[3:]) {
		t.Errorf("%d records are read, not the %d from offset 3: %v", len(got), len(want)-3, err)
	}
}

func TestANegativeSizeIsANullWithoutBytes(t *testing.T) {
	// The key has the size -2, and the value is one byte. If the key had a byte, the value would be five, and fill the record.
	record := []byte{2 * 12, 0, 0, 0, 3, 2, 2 * 5, 0, 0, 0, 0, 0, 0}
	r := run{head: headOf(1), body: append(record, make([]byte, 32)...), left: 1}
	if got, err := r.read(make([]plan.Raw, 0, 1), 1, &headerSlab{}); err != nil || got[0].Key != nil || len(got[0].Value) != 1 {
		t.Errorf("the record is read as %+v: %v", got, err)
	}
}

func TestShortVarintsAreWrittenAsByTheStandardLibrary(t *testing.T) {
	for edge := uint32(1); edge < 1<<28; edge <<= 1 {
		for _, u := range []uint32{edge - 1, edge, edge | edge>>1 | 0x55, 2*edge - 1} {
			varint, n := spread(u)
			if got, want := binary.LittleEndian.AppendUint32(nil, varint)[:n], binary.AppendUvarint(nil, uint64(u)); !bytes.Equal(got, want) {
				t.Errorf("%d is written as %x, want %x", u, got, want)
			}
		}
	}
}

func TestRecycledRecordsLeaveNothingInTheNextOnes(t *testing.T) {
	decode := func(value string, headers ...plan.Header) []plan.Raw {
		var b Builder
		for range 2 * leastSpare {
			b.Add(nil, []byte(value), 0, headers)
		}
		f, err := Decode(b.Finish(Producer{}, 0, nil, nil), 0, nil, nil)
		if err != nil || len(f.Records) != 2*leastSpare {
			t.Fatalf("%d records, %v", len(f.Records), err)
		}
		return f.Records
	}
	for range 20 { // a pool may drop what it gets
		first := decode("first", plan.Header{Key: "h"})
		kept := first[0]
		Recycle(first)
		for _, r := range decode("second") {
			if r.Headers != nil || string(r.Value) != "second" {
				t.Fatalf("a record is read as %+v", r)
			}
		}
		if string(kept.Value) != "first" || kept.Headers[0].Key != "h" {
			t.Fatalf("a record that was kept is %+v", kept)
		}
	}
}

// headOf returns the head of a batch of n records, whose other fields are 0.
func headOf(n int) head {
	return head(binary.BigEndian.AppendUint32(make([]byte, headBytes-4), uint32(n)))
}

func BenchmarkRecords(b *testing.B) {
	const n = 5000
	traced := []plan.Header{{Key: "traceparent", Value: make([]byte, 55)}, {Key: "content-type", Value: make([]byte, 16)}}
	for name, headers := range map[string][]plan.Header{"plain": nil, "headers": traced} {
		var batch Builder
		for i := range int64(n) {
			batch.Add(make([]byte, 8), make([]byte, 100), i/3, headers)
		}
		h, room := headOf(n), make([]plan.Raw, 0, n)
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				r := run{head: h, body: batch.buf[headBytes:], left: n}
				if _, err := r.read(room, n, &headerSlab{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
