// SPDX-License-Identifier: Apache-2.0

package recordbatch_test

import (
	"bytes"
	"errors"
	"hash/crc32"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

func TestTheHeaderHasKafkasLayout(t *testing.T) {
	reference := kmsg.RecordBatch{
		FirstOffset: 1, Length: 49 + 4, PartitionLeaderEpoch: 2, Magic: 2, Attributes: 3, LastOffsetDelta: 4, FirstTimestamp: 5,
		MaxTimestamp: 6, ProducerID: 7, ProducerEpoch: 8, FirstSequence: 9, NumRecords: 10, Records: []byte("body"),
	}
	reference.CRC = int32(crc32.Checksum(reference.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	want := reference.AppendTo(nil)

	h := recordbatch.Header{
		BaseOffset: 1, LeaderEpoch: 2, Attributes: 3, LastOffsetDelta: 4, BaseTimestamp: 5,
		MaxTimestamp: 6, ProducerID: 7, ProducerEpoch: 8, BaseSequence: 9, Records: 10,
	}
	got := append(make([]byte, recordbatch.HeaderSize), "body"...)
	if h.Seal(got); !bytes.Equal(got, want) {
		t.Errorf("Seal wrote %x, want %x", got, want)
	}
	if read := recordbatch.ReadHeader(want); read != h {
		t.Errorf("ReadHeader = %+v, want %+v", read, h)
	}
}

func TestReplacingTheHeaderKeepsDamageDetectable(t *testing.T) {
	for _, damage := range []byte{0, 1} {
		var h recordbatch.Header
		batch := append(make([]byte, recordbatch.HeaderSize), "body"...)
		h.Seal(batch)
		batch[len(batch)-1] ^= damage
		h.ProducerID = 7
		h.Replace(batch)
		got := recordbatch.ReadHeader(batch)
		if valid := got.CRC == recordbatch.Checksum(batch); got != h || valid != (damage == 0) {
			t.Errorf("damage %d: header %+v, valid %t", damage, got, valid)
		}
	}
}

func TestCompressedRecordsAreReadHereAndByTheClient(t *testing.T) {
	want := bytes.Repeat([]byte("several blocks of records "), 10_000)
	d := recordbatch.Decompressor{KeepZstd: true}
	for codec := range recordbatch.CodecZstd + 1 {
		w, err := recordbatch.NewCompressor(codec, codec.DefaultLevel())
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // both sides are reused
			var body bytes.Buffer
			w.Reset(&body)
			if _, err := w.Write(want); errors.Join(err, w.Close()) != nil {
				t.Fatalf("codec %d does not compress: %v", codec, err)
			}
			if got, err := kgo.DefaultDecompressor().Decompress(body.Bytes(), kgo.CompressionCodecType(codec)); err != nil || !bytes.Equal(got, want) {
				t.Errorf("codec %d: the client read %d bytes: %v", codec, len(got), err)
			}
			r, err := d.Open(codec, body.Bytes())
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
				t.Errorf("codec %d: read %d bytes: %v", codec, len(got), err)
			}
			d.Release()
		}
	}
	if _, err := d.Open(recordbatch.CodecZstd+1, nil); !errors.Is(err, recordbatch.ErrBadCodec) {
		t.Errorf("an unknown codec: %v", err)
	}
}
