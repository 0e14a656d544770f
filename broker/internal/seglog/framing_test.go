// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

func wantOneVerdict(t *testing.T, body []byte, n int32) {
	t.Helper()
	if got, want := checkRecords(body, n), checkRecordsFrom(body, 0, n); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%d records in %.400x: %v, want %v", n, body, got, want)
	}
}

func TestUsualRecordsAreSkipped(t *testing.T) {
	const n = 10_000 // offset deltas of three lengths
	if rest, i := skipCommon(BuildBatch(changes(n))[recordbatch.HeaderSize:], n); len(rest) != 0 || i != n {
		t.Errorf("%d records are skipped, and %d bytes left", i, len(rest))
	}
}

func TestSkippingChangesNoVerdictOnADamagedBatch(t *testing.T) {
	recs := changes(6)
	recs[1].Value, recs[2].Timestamp, recs[3].Timestamp, recs[4].Timestamp = make([]byte, 70), -100, 1<<33, 1<<40
	recs[5].Value = make([]byte, 20_000) // room for lengths that are wrong
	body := BuildBatch(recs)[recordbatch.HeaderSize:]
	for at := range 250 {
		wantOneVerdict(t, body[:at], 6)
		wantOneVerdict(t, body, int32(at))
		damaged := bytes.Clone(body)
		for range 255 {
			damaged[at]++
			wantOneVerdict(t, damaged, 6)
		}
	}
}

func FuzzCheckRecords(f *testing.F) {
	f.Add(BuildBatch(changes(3))[recordbatch.HeaderSize:], int32(3))
	endless := append([]byte{40, 0}, bytes.Repeat([]byte{0x80}, 19)...) // a timestamp
	f.Add(append(BuildBatch(changes(32))[recordbatch.HeaderSize:], endless...), int32(33))
	f.Fuzz(wantOneVerdict)
}

func BenchmarkValidateBatch(b *testing.B) {
	for _, size := range []int{8, 100} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			recs := changes(1e6 / (size + 20))
			for i := range recs {
				recs[i].Value = make([]byte, size)
			}
			batch := BuildBatch(recs)
			for b.Loop() {
				if _, err := ValidateBatch(batch, len(batch)); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*len(recs)), "ns/record")
		})
	}
}
