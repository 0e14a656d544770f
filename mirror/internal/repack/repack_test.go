// SPDX-License-Identifier: Apache-2.0

package repack

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
	"github.com/millrace/millrace/internal/plan"
)

// logOf returns batches of ten records each, from offset 0. A record's key is its offset.
func logOf(batches int, codec kgo.CompressionCodecType, headers ...plan.Header) (log []byte) {
	for i := range int64(batches) {
		var b batch.Builder
		for offset := 10 * i; offset < 10*i+10; offset++ {
			b.Add(fmt.Append(nil, offset), make([]byte, 100), 1000+offset, headers)
		}
		one := b.Finish(batch.Producer{ID: 7}, 0, new(workspace).compressor(codec), new(batch.Scratch))
		binary.BigEndian.PutUint64(one, uint64(10*i))
		log = append(log, one...)
	}
	return log
}

func cut(t *testing.T, log []byte, from int64, rules Rules) (Fetched, []*kgo.Record) {
	t.Helper()
	got, err := Cut(&kmsg.FetchResponseTopicPartition{RecordBatches: log}, from, rules)
	if err != nil {
		t.Fatal(err)
	}
	var all []*kgo.Record
	for _, b := range got.Batches {
		Adopt(b.Bytes, batch.Producer{ID: 9, Transactional: true}, 5)
		read, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &kmsg.FetchResponseTopicPartition{RecordBatches: b.Bytes}, kgo.DefaultDecompressor(), nil)
		if read.Err != nil || len(b.Bytes) > rules.Limit {
			t.Fatalf("a batch of %d bytes: %v", len(b.Bytes), read.Err)
		}
		all = append(all, read.Records...)
	}
	return got, all
}

func TestRecordsKeepTheirCodecWhetherPassedOnMergedOrSplit(t *testing.T) {
	for codec := kgo.CodecNone; codec <= kgo.CodecZstd; codec++ {
		for _, c := range []struct {
			name                 string
			batches, limit, want int
			from                 int64
		}{{"passed on", 3, 1e6, 3, 0}, {"merged", 20, 1e6, 1, 0}, {"begun in the middle", 1, 1e6, 1, 4}, {"split", 1, 900, 2, 1}} {
			got, records := cut(t, logOf(c.batches, codec), c.from, Rules{Limit: c.limit})
			if end := int64(10 * c.batches); len(got.Batches) != c.want || got.Next != end || len(records) != int(end-c.from) || got.Batches[0].Spans[0].First != c.from {
				t.Fatalf("codec %d, %s: %d batches of %d records up to %d", codec, c.name, len(got.Batches), len(records), got.Next)
			}
			for i, r := range records {
				offset := c.from + int64(i)
				if string(r.Key) != fmt.Sprint(offset) || r.Timestamp.UnixMilli() != 1000+offset || r.Attrs.CompressionType() != uint8(codec) || r.ProducerID != 9 || !r.Attrs.IsTransactional() {
					t.Fatalf("codec %d, %s: record %d is %+v", codec, c.name, offset, r)
				}
			}
		}
	}
}

func TestABatchIsPassedOnWithoutACopy(t *testing.T) {
	log := logOf(1, kgo.CodecZstd)
	if got, _ := cut(t, log, 0, Rules{Limit: 1e6}); &got.Batches[0].Bytes[0] != &log[0] {
		t.Error("the batch was written again")
	}
}

func TestCompressedBatchesOfSomeSizeAreMergedOnlyInAHurry(t *testing.T) {
	noise := make([]byte, 2*tiny)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for hurry, want := range map[bool]int{false: 6, true: 1} {
		if got, _ := cut(t, logOf(6, kgo.CodecZstd, plan.Header{Value: noise}), 0, Rules{Limit: 1e6, Hurry: hurry}); len(got.Batches) != want {
			t.Errorf("hurry %v: %d batches, want %d", hurry, len(got.Batches), want)
		}
	}
}

func TestARecordDoesNotReturnToATopicThatItCameThrough(t *testing.T) {
	came := plan.Header{Key: Via, Value: []byte("west")}
	if got, records := cut(t, logOf(1, 0, came), 0, Rules{Limit: 1e6, From: []byte("east"), To: []byte("west")}); len(records) > 0 || got.Next != 10 {
		t.Errorf("%d records return, and the next offset is %d", len(records), got.Next)
	}
	_, records := cut(t, logOf(1, 0, came), 0, Rules{Limit: 1e6, From: []byte("east"), To: []byte("north")})
	if got := fmt.Sprintf("%s", records[9].Headers); got != "[{"+Via+" west} {"+Via+" east}]" {
		t.Errorf("headers = %s", got)
	}
}

func TestMessagesOfTheOldFormatAreConverted(t *testing.T) {
	m := kmsg.MessageV1{Offset: 3, Magic: 1, Timestamp: 1000, Key: []byte("k"), Value: []byte("v")}
	log := m.AppendTo(nil)
	binary.BigEndian.PutUint32(log[8:], uint32(len(log)-12))
	binary.BigEndian.PutUint32(log[12:], crc32.ChecksumIEEE(log[16:]))
	got, records := cut(t, log, 3, Rules{Limit: 1e6})
	if got.Next != 4 || len(records) != 1 || string(records[0].Value) != "v" || records[0].Timestamp.UnixMilli() != 1000 {
		t.Errorf("Cut() = %+v with the records %+v", got, records)
	}
}

func TestADamagedBatchIsNotGivenANewChecksum(t *testing.T) {
	log := logOf(2, 0)
	log[len(log)-5]++
	if got, _ := cut(t, bytes.Clone(log), 0, Rules{Limit: 1e6}); got.Next != 10 {
		t.Errorf("next offset = %d, want that of the damaged batch", got.Next)
	}
	if _, err := Cut(&kmsg.FetchResponseTopicPartition{RecordBatches: log}, 10, Rules{Limit: 1e6}); !errors.Is(err, batch.ErrCorrupt) {
		t.Errorf("Cut() = %v, want %v", err, batch.ErrCorrupt)
	}
}

func FuzzCut(f *testing.F) {
	f.Add(logOf(1, 0), int64(3))
	f.Add(logOf(6, kgo.CodecLz4), int64(0))
	f.Fuzz(func(t *testing.T, log []byte, from int64) {
		log = slices.Clone(log)
		if len(log) > recordbatch.HeaderSize { // a right checksum lets the fuzzer into the first batch
			end := max(min(int(recordbatch.Size(log)), len(log)), recordbatch.CRCEnd)
			binary.BigEndian.PutUint32(log[recordbatch.MagicEnd:], recordbatch.Checksum(log[:end]))
		}
		got, _ := Cut(&kmsg.FetchResponseTopicPartition{RecordBatches: log}, from, Rules{Limit: 1000})
		for _, b := range got.Batches {
			records := int64(Adopt(b.Bytes, batch.Producer{}, 0))
			for _, s := range b.Spans {
				records -= s.Count
			}
			if records != 0 || got.Next <= from {
				t.Fatalf("the spans %v miss %d records, and the next offset is %d", b.Spans, records, got.Next)
			}
		}
	})
}
