// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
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
	r := run{body: b.buf[recordbatch.HeaderSize:], left: uint32(len(want)), from: 3}
	if got, err := r.read(make([]plan.Raw, 0, len(want)), len(want), &headerSlab{}); err != nil || !reflect.DeepEqual(got, want[3:]) {
		t.Errorf("%d records are read, not the %d from offset 3: %v", len(got), len(want)-3, err)
	}
}

func TestANegativeSizeIsANullWithoutBytes(t *testing.T) {
	// The key has the size -2, and the value is one byte. If the key had a byte, the value would be five, and fill the record.
	record := []byte{2 * 12, 0, 0, 0, 3, 2, 2 * 5, 0, 0, 0, 0, 0, 0}
	r := run{body: append(record, make([]byte, 32)...), left: 1}
	if got, err := r.read(make([]plan.Raw, 0, 1), 1, &headerSlab{}); err != nil || got[0].Key != nil || len(got[0].Value) != 1 {
		t.Errorf("the record is read as %+v: %v", got, err)
	}
}

func TestRecycledRecordsLeaveNothingInTheNextOnes(t *testing.T) {
	decode := func(value string, headers ...plan.Header) []plan.Raw {
		var b Builder
		for range 2 * minSpare {
			b.Add(nil, []byte(value), 0, headers)
		}
		f, err := Decode(b.Finish(Producer{}, 0, nil, nil), 0, nil, nil)
		if err != nil || len(f.Records) != 2*minSpare {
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

// checkFirstRecord compares what read makes of the first record of any bytes with a plain decoder.
func checkFirstRecord(t *testing.T, body []byte) {
	all := reader{src: body}
	in := reader{src: all.bytes()}
	in.skip(1)
	want := plan.Raw{Timestamp: in.varint(), Offset: in.varint(), Key: in.bytes(), Value: in.bytes()}
	n := in.varint()
	for ; n > 0 && !in.failed; n-- {
		want.Headers = append(want.Headers, plan.Header{Key: string(in.bytes()), Value: in.bytes()})
	}
	r := run{body: slices.Clip(body), left: 1, from: math.MinInt64}
	got, err := r.read(nil, 1, new(headerSlab))
	if damaged := all.failed || in.failed || n < 0; damaged != (err != nil) || !damaged && !reflect.DeepEqual(got[0], want) {
		t.Fatalf("%x is read as %v, %v; want %v, damaged: %t", body, got, err, want, damaged)
	}
}

func TestADamagedRecordIsAnErrorOrIsReadAsItStands(t *testing.T) {
	headers := []plan.Header{{Key: "a", Value: []byte("bc")}, {Key: "d"}, {}}
	whole := built(plan.Raw{Key: []byte("k"), Value: []byte("value"), Headers: headers})[recordbatch.HeaderSize:]
	for at := range whole {
		checkFirstRecord(t, whole[:at])
		for b := range 256 {
			body := slices.Clone(whole)
			body[at] = byte(b)
			checkFirstRecord(t, body)
		}
	}
}

func BenchmarkRecords(b *testing.B) {
	const n = 5000
	traced := []plan.Header{{Key: "traceparent", Value: make([]byte, 55)}, {Key: "content-type", Value: make([]byte, 16)}}
	for name, headers := range map[string][]plan.Header{"plain": nil, "headers": traced} {
		var batch Builder
		key, value := make([]byte, 8), make([]byte, 100)
		write := func() {
			batch.Reset()
			for i := range int64(n) {
				batch.Add(key, value, i/3, headers)
			}
		}
		write()
		b.Run("write/"+name, func(b *testing.B) {
			for b.Loop() {
				write()
			}
		})
		room := make([]plan.Raw, 0, n)
		b.Run("read/"+name, func(b *testing.B) {
			for b.Loop() {
				r := run{body: batch.buf[recordbatch.HeaderSize:], left: n}
				if _, err := r.read(room, n, &headerSlab{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
