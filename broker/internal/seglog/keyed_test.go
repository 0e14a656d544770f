// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

const keyedFrom, keyedUpTo = -50, 1 << 31

// oddRecords returns the indexes of the records that Keyed does not describe, and how many records were passed.
func oddRecords(batch []byte, skips bool) (odd []int32, passed int32, err error) {
	keyed, read := Keyed{Earliest: keyedFrom, Latest: keyedUpTo}, int32(0)
	skip := &keyed
	if !skips {
		skip = nil
	}
	err = testUnpackers.EveryRecord(batch, skip, func(r Record) error {
		if r.Key == nil || len(r.Headers) > 0 || r.Bytes() > KeyedBytes || r.Timestamp < keyedFrom || r.Timestamp > keyedUpTo {
			odd = append(odd, keyed.Passed+read)
		}
		read++
		return nil
	})
	return odd, keyed.Passed, err
}

func wantSameOddRecords(t *testing.T, batch []byte) {
	t.Helper()
	got, _, err := oddRecords(batch, true)
	want, _, wantErr := oddRecords(batch, false)
	if !slices.Equal(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
		t.Fatalf("%.400x: the records %v are odd, %v; want %v, %v", batch, got, err, want, wantErr)
	}
}

func TestOnlyKeyedRecordsArePassed(t *testing.T) {
	recs := changes(20_000) // more than the buffer of a decompressor, and offset deltas of three lengths
	recs[7].Value, recs[8].Key, recs[9].Value, recs[10].Timestamp, recs[11].Timestamp = nil, []byte{}, make([]byte, 8000), keyedFrom, keyedUpTo
	recs[100].Key, recs[2000].Headers, recs[3000].Value = nil, []RecordHeader{{Key: "h"}}, make([]byte, KeyedBytes)
	recs[4000].Timestamp, recs[4001].Timestamp, recs[19_999].Key = keyedFrom-1, keyedUpTo+1, nil
	for name, codec := range everyCodec {
		odd, passed, err := oddRecords(packedWith(t, codec, recs), true)
		if want := []int32{100, 2000, 3000, 4000, 4001, 19_999}; err != nil || !slices.Equal(odd, want) {
			t.Errorf("%s: the records %v are odd, %v; want %v", name, odd, err, want)
		}
		if passed < 19_900 {
			t.Errorf("%s: only %d records are passed", name, passed)
		}
	}
}

func TestPassingChangesNoVerdictOnADamagedBatch(t *testing.T) {
	recs := changes(7)
	recs[1].Value, recs[2].Timestamp, recs[3].Timestamp, recs[4].Value = make([]byte, 70), -20, 1<<30, nil
	recs[6].Value = make([]byte, 20_000) // room for lengths that are wrong
	batch := BuildBatch(recs)
	for at := range recordbatch.HeaderSize + 250 {
		damaged := bytes.Clone(batch)
		for range 255 {
			damaged[at]++
			wantSameOddRecords(t, damaged)
		}
	}
}

func FuzzKeyed(f *testing.F) {
	f.Add(BuildBatch(changes(5)))
	f.Add(packedWith(f, recordbatch.CodecSnappy, changes(5)))
	f.Fuzz(wantSameOddRecords)
}
