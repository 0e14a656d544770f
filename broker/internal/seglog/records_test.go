// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/snappy"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

var everyCodec = map[string]recordbatch.Codec{"none": recordbatch.CodecNone, "gzip": recordbatch.CodecGzip, "snappy": recordbatch.CodecSnappy, "lz4": recordbatch.CodecLZ4, "zstd": recordbatch.CodecZstd}

// changes returns records like those of a changelog.
func changes(n int) []Record {
	recs := make([]Record, n)
	for i := range recs {
		recs[i] = Record{Offset: int64(i), Timestamp: int64(i / 10), Key: fmt.Appendf(nil, "k%08d", i*7919), Value: fmt.Appendf(nil, "%8d", i%100)}
	}
	return recs
}

func packedWith(t testing.TB, c recordbatch.Codec, recs []Record) []byte {
	t.Helper()
	b, err := Packing{Repack: true, Codec: c, Level: 1}.Pack(OwnBatch(recs), math.MaxInt32)
	if err != nil || b.Codec() != c {
		t.Fatalf("packed with codec %d: %v", b.Codec(), err)
	}
	return b.bytes
}

var testUnpackers Unpackers

func ignoreRecord(Record) error { return nil }

// Decompressors are used again, so a batch that was given up must leave nothing in them.
func TestRecordsOfAnyLengthAreReadAfterADamagedBatch(t *testing.T) {
	recs := changes(3000)
	for i := range 40 { // around the length of the buffer
		recs[i*70].Value = bytes.Repeat([]byte{byte(i)}, 32<<10-i)
		recs[i].Headers = []RecordHeader{{Key: fmt.Sprint("a", i/4), Value: []byte{byte(i)}}, {Key: ""}}[:1+i%2]
	}
	for name, codec := range everyCodec {
		batch := packedWith(t, codec, recs)
		damaged := bytes.Clone(batch)
		clear(damaged[len(damaged)/2:])
		if testUnpackers.EveryRecord(damaged, nil, ignoreRecord) == nil {
			t.Errorf("%s: half a batch is read", name)
		}
		if _, err := Decompress(recordbatch.CodecSnappy, snappy.Encode(nil, make([]byte, 100)), 1); err == nil { // stops within a block
			t.Error("100 bytes fit into one")
		}
		n := 0
		err := testUnpackers.EveryRecord(batch, nil, func(r Record) error {
			want := recs[n]
			if n++; !bytes.Equal(r.Key, want.Key) || !bytes.Equal(r.Value, want.Value) || !cmp.Equal(append([]RecordHeader(nil), r.Headers...), want.Headers) {
				return fmt.Errorf("record %d differs", n-1)
			}
			return nil
		})
		if err != nil || n != len(recs) {
			t.Errorf("%s: %d records, %v", name, n, err)
		}
	}
}

func TestReadingABatchAllocatesNothingPerRecord(t *testing.T) {
	recs := changes(5000)
	for i := range recs {
		recs[i].Headers = []RecordHeader{{Key: "traceparent"}}
	}
	for name, codec := range everyCodec {
		batch := packedWith(t, codec, recs)
		if n := testing.AllocsPerRun(5, func() { _ = testUnpackers.EveryRecord(batch, nil, ignoreRecord) }); n > 100 {
			t.Errorf("%s: %v allocations for %d records", name, n, len(recs))
		}
	}
}

// BenchmarkEveryRecord is what a compacted topic adds to a produce.
func BenchmarkEveryRecord(b *testing.B) {
	for name, codec := range everyCodec {
		for _, n := range []int{10, 5000} {
			b.Run(fmt.Sprintf("%s/%d", name, n), func(b *testing.B) {
				batch := packedWith(b, codec, changes(n))
				for b.Loop() {
					if err := testUnpackers.EveryRecord(batch, &Keyed{Latest: math.MaxInt64}, ignoreRecord); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*n), "ns/record")
			})
		}
	}
}

// Users' tests start brokers in one synctest bubble after the other.
func TestABatchIsPackedAlikeAfterOthersAndInAnyBubble(t *testing.T) {
	short, long := changes(3), changes(20_000)
	for name, codec := range everyCodec {
		want := packedWith(t, codec, short)
		for range 2 {
			synctest.Test(t, func(t *testing.T) {
				_, err := Packing{Repack: true, Codec: codec, Level: 1}.Pack(OwnBatch(long), 1000)
				if codec != recordbatch.CodecNone && !errors.Is(err, ErrTooLarge) {
					t.Errorf("%s: a long batch: %v", name, err)
				}
				if err := EachRecord(packedWith(t, codec, long), ignoreRecord); err != nil {
					t.Errorf("%s: %v", name, err)
				}
				if got := packedWith(t, codec, short); !bytes.Equal(got, want) {
					t.Errorf("%s: %x, want %x", name, got, want)
				}
			})
		}
	}
}

// The least of several tries counts, since a pool may drop what it has.
func TestCodecsAreNotMadeAnewForEachBatch(t *testing.T) {
	var u Unpackers
	batch := OwnBatch(changes(10))
	for name, codec := range everyCodec {
		least := math.Inf(1)
		for range 50 {
			least = min(least, testing.AllocsPerRun(1, func() {
				packed, err := u.Pack(Packing{Repack: true, Codec: codec, Level: 1}, batch, 1<<20)
				if err != nil || u.EachRecord(packed.bytes, ignoreRecord) != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}))
		}
		if least > 9 {
			t.Errorf("%s: %v allocations per batch", name, least)
		}
	}
}

// PackedAsTheyAre returns a compressed batch whose records have the offsets that they say, counted from its first.
func PackedAsTheyAre(recs []Record) ([]byte, error) {
	w, err := Packing{Codec: recordbatch.CodecSnappy}.begin(OwnBatch(recs).Header, nil, 1<<20)
	for i := 0; err == nil && i < len(recs); i++ {
		err = w.add(&recs[i])
	}
	if err != nil {
		return nil, err
	}
	b, err := w.finish()
	return b.bytes, err
}
