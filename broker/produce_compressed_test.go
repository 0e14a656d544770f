// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
	"github.com/millrace/millrace/internal/testkit"
)

var codecs = map[string]recordbatch.Codec{
	"none": recordbatch.CodecNone, "gzip": recordbatch.CodecGzip, "snappy": recordbatch.CodecSnappy, "lz4": recordbatch.CodecLZ4, "zstd": recordbatch.CodecZstd,
}

// withBody returns a batch that has the header of plain, a codec, and a body in place of the records.
func withBody(plain []byte, codec recordbatch.Codec, body []byte) []byte {
	return edit(append(plain[:recordbatch.HeaderSize:recordbatch.HeaderSize], body...), func(b []byte) {
		binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
		b[22] = byte(codec)
	})
}

// compressed compresses the records of a batch as they are, right or wrong.
func compressed(plain []byte, codec recordbatch.Codec) []byte {
	var body bytes.Buffer
	var w io.WriteCloser
	switch codec {
	case recordbatch.CodecNone:
		return withBody(plain, codec, plain[recordbatch.HeaderSize:])
	case recordbatch.CodecSnappy:
		return withBody(plain, codec, snappy.Encode(nil, plain[recordbatch.HeaderSize:]))
	case recordbatch.CodecGzip:
		w = gzip.NewWriter(&body)
	case recordbatch.CodecLZ4:
		w = lz4.NewWriter(&body)
	case recordbatch.CodecZstd:
		w, _ = zstd.NewWriter(&body, zstd.WithEncoderConcurrency(1)) // fails on bad options only
	}
	_, _ = w.Write(plain[recordbatch.HeaderSize:])
	w.Close()
	return withBody(plain, codec, body.Bytes())
}

func counted(plain []byte, n uint32) []byte {
	return edit(plain, func(b []byte) { binary.BigEndian.PutUint32(b[57:], n); binary.BigEndian.PutUint32(b[23:], n-1) })
}

func TestABatchThatNoConsumerCouldReadIsRefused(t *testing.T) {
	c := dial(t, open(t, broker.Config{}))
	mustCreate(c, "t", 1)
	good := batch(numbered("a value", 20)...)
	const offsetAt, keyAt, valueAt = recordbatch.HeaderSize + 3, recordbatch.HeaderSize + 4, recordbatch.HeaderSize + 5
	for name, codec := range codecs {
		packed := compressed(good, codec)
		bad := map[string][]byte{
			"too few records":  compressed(counted(good, 21), codec),
			"too many records": compressed(counted(good, 19), codec),
			"an offset twice":  compressed(edit(good, func(b []byte) { b[offsetAt] = 2 }), codec),
			"a long key":       compressed(edit(good, func(b []byte) { b[keyAt] = 60 }), codec),
			"a long value":     compressed(edit(good, func(b []byte) { b[valueAt] += 2 }), codec),
			"a missing header": compressed(edit(good, func(b []byte) { b[len(b)-1] = 2 }), codec),
			"a cut end":        withBody(good, codec, packed[recordbatch.HeaderSize:len(packed)-1]),
			"another format":   withBody(good, codec, []byte("these bytes are of no codec")),
			"a wrong last bit": edit(packed, func(b []byte) { b[len(b)-1] ^= 1 }),
		}
		for what, b := range bad {
			if p := produce(c, 1, "t", 0, b); p.ErrorCode != kerr.InvalidRecord.Code {
				t.Errorf("%s, %s: code %d, %s", name, what, p.ErrorCode, deref(p.ErrorMessage))
			}
		}
	}
	if got := mustProduce(c, "t", "v"); got != 0 {
		t.Errorf("%d records were appended", got)
	}
}

func TestCompressionDoesNotChangeWhichRecordsAreAccepted(t *testing.T) {
	c := dial(t, open(t, broker.Config{}))
	mustCreate(c, "t", 1)
	plain := seglog.BuildBatch([]seglog.Record{
		{Timestamp: -5000}, {Timestamp: -1, Key: []byte{}}, {Value: make([]byte, 100_000)}, {Headers: []seglog.RecordHeader{{Key: "h"}, {}}}, {},
	})
	for name, codec := range codecs {
		if p := produce(c, 1, "t", 0, compressed(plain, codec)); p.ErrorCode != 0 {
			t.Errorf("%s: code %d, %s", name, p.ErrorCode, deref(p.ErrorMessage))
		}
	}
}

// zeros returns a zstd batch of n records of so many bytes each, their lengths included. fields is what a record has between
// its offset and its zeros, given their number.
func zeros(n, size int, fields func(zeros int) []byte) []byte {
	w, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	const chunk = 32 << 10
	var body []byte
	frame := w.EncodeAll(make([]byte, chunk), nil) // frames may follow each other
	for i := range n {
		var head []byte
		for length := 0; length == 0 || len(head) != length; {
			length++
			lengthWidth := len(binary.AppendVarint(nil, int64(size-length)))
			head = append(binary.AppendVarint(nil, int64(size-lengthWidth)), 0, 0)
			head = append(binary.AppendVarint(head, int64(i)), fields(size-length)...)
		}
		rest := size - len(head)
		body = append(w.EncodeAll(append(head, make([]byte, rest%chunk)...), body), bytes.Repeat(frame, rest/chunk)...)
	}
	return withBody(counted(batch("v"), uint32(n)), recordbatch.CodecZstd, body)
}

func TestWhatABatchDecompressesToIsBounded(t *testing.T) {
	testkit.Sequential(t)
	c := dial(t, open(t, broker.Config{}))
	mustCreate(c, "t", 1)
	const null = 1
	value := func(zeros int) []byte { return binary.AppendVarint([]byte{null}, int64(zeros-1)) }
	headers := func(zeros int) []byte { return binary.AppendVarint([]byte{null, null}, int64(zeros/2)) }
	for _, tt := range []struct {
		name  string
		batch []byte
		want  *kerr.Error
		text  string
	}{
		{"256 MiB", zeros(128, 2<<20, value), nil, ""},
		{"2 GiB", zeros(1024, 2<<20, value), kerr.MessageTooLarge, "decompresses to more than 256 MiB"},
		{"a record of 65 MiB", zeros(1, 65<<20, value), kerr.InvalidRecord, "a compressed record may have 64 MiB"},
		{"millions of headers", zeros(1, 4<<20+1, headers), kerr.InvalidRecord, "headers, at most 1048576"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		p := produce(c, 1, "t", 0, tt.batch)
		runtime.ReadMemStats(&after)
		if !isCode(p.ErrorCode, tt.want) || !strings.Contains(deref(p.ErrorMessage), tt.text) {
			t.Errorf("%s: code %d, %s", tt.name, p.ErrorCode, deref(p.ErrorMessage))
		}
		if got := (after.TotalAlloc - before.TotalAlloc) >> 20; got > 32 {
			t.Errorf("%s: %d MiB were allocated", tt.name, got)
		}
	}
}
