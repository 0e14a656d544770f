// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
	"github.com/millrace/millrace/internal/plan"
)

// A Builder encodes one batch after another, reusing its memory. The zero value is ready to use.
type Builder struct {
	buf     []byte  // space for the batch header, followed by the records
	memory  *[]byte // the pooled block behind buf, with length 0
	first   int64   // timestamp of the first record
	latest  int64   // highest timestamp
	records int32
}

// Records returns the number of records so far.
func (b *Builder) Records() int32 { return b.records }

// Len returns the uncompressed size so far, in bytes.
func (b *Builder) Len() int { return len(b.buf) }

// Cap returns the memory that the builder holds, in bytes.
func (b *Builder) Cap() int { return cap(b.buf) }

// Reset empties the builder.
func (b *Builder) Reset() { b.buf, b.records = b.buf[:0], 0 }

// Add encodes a record. A nil key or value is a null. Add retains none of its arguments.
func (b *Builder) Add(key, value []byte, timestamp int64, headers []plan.Header) {
	if len(headers) == 0 {
		b.buf = append(b.begin(key, value, timestamp, 1), 0)
		return
	}
	b.buf = AppendHeaders(b.begin(key, value, timestamp, headersLen(headers)), headers...)
}

// AddEncoded is Add with headers from [AppendHeaders].
func (b *Builder) AddEncoded(key, value []byte, timestamp int64, headers []byte) {
	b.buf = append(b.begin(key, value, timestamp, len(headers)), headers...)
}

// framing is the maximum encoded size of a record's lengths, attributes and deltas together.
const framing = 4*binary.MaxVarintLen32 + 1 + binary.MaxVarintLen64

// begin appends a record, except for its headers, and returns the extended buffer. tail is the size of the headers, for
// which the buffer has capacity.
func (b *Builder) begin(key, value []byte, timestamp int64, tail int) []byte {
	size := len(key) + len(value) + tail
	if n := max(len(b.buf), recordbatch.HeaderSize) + size + framing; n > cap(b.buf) {
		b.Reserve(n)
	}
	if b.records == 0 {
		b.first, b.latest, b.buf = timestamp, timestamp, b.buf[:recordbatch.HeaderSize]
	}
	delta, offset := zigzag(timestamp-b.first), uint64(b.records)<<1
	b.latest, b.records = max(b.latest, timestamp), b.records+1
	keySize, valueSize := sizeOf(key), sizeOf(value)
	size += 1 + uvarintLen(delta) + uvarintLen(offset) + uvarintLen(keySize) + uvarintLen(valueSize)
	buf := append(binary.AppendUvarint(b.buf, uint64(size)<<1), 0) // 0: the attributes
	buf = binary.AppendUvarint(binary.AppendUvarint(buf, delta), offset)
	buf = append(binary.AppendUvarint(buf, keySize), key...)
	return append(binary.AppendUvarint(buf, valueSize), value...)
}

// A Producer identifies the sender of a batch, so that the broker can detect duplicates (KIP-98).
type Producer struct {
	ID            int64
	Epoch         int16
	Transactional bool
}

// Assign fills in h as the header of a batch that p sends. Of the attributes that h had, it keeps only the compression
// codec.
func (p Producer) Assign(h *recordbatch.Header, sequence int32) {
	h.BaseOffset, h.LeaderEpoch = 0, -1 // the broker sets them
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = p.ID, p.Epoch, sequence
	if h.Attributes &= recordbatch.AttrCodec; p.Transactional {
		h.Attributes |= recordbatch.AttrTransactional
	}
}

// A Scratch is reusable memory for one compressed batch at a time.
type Scratch struct{ out Builder }

// compressBuffers pools the output buffers of compressors. A compressor needs space for the worst case, which is larger
// than the batch itself.
var compressBuffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// Release returns the memory to the pool.
func (s *Scratch) Release() { s.out.Release() }

// Finish returns the encoded batch, compressed if that makes it smaller. The result is valid until the builder's Reset
// or the scratch's next use. If comp is nil, s may be nil too.
func (b *Builder) Finish(p Producer, sequence int32, comp kgo.Compressor, s *Scratch) []byte {
	batch, codec := b.buf, kgo.CodecNone
	if comp != nil {
		room := compressBuffers.Get().(*bytes.Buffer)
		defer compressBuffers.Put(room)
		room.Reset()
		packed, with := comp.Compress(room, batch[recordbatch.HeaderSize:])
		if with > kgo.CodecNone && len(packed) < len(batch)-recordbatch.HeaderSize {
			s.out.Reserve(recordbatch.HeaderSize + len(packed))
			batch, codec = append(s.out.buf[:recordbatch.HeaderSize], packed...), with
		}
	}
	h := recordbatch.Header{
		Attributes: int16(codec), LastOffsetDelta: b.records - 1, Records: b.records, BaseTimestamp: b.first, MaxTimestamp: b.latest,
	}
	p.Assign(&h, sequence)
	h.Seal(batch)
	return batch
}

func zigzag(v int64) uint64 { return uint64(v<<1 ^ v>>63) }

// sizeOf returns the length of b, which is -1 for nil, in zigzag form.
func sizeOf(b []byte) uint64 {
	if b == nil {
		return 1
	}
	return uint64(len(b)) << 1
}

func uvarintLen(u uint64) int { return (bits.Len64(u|1) + 6) / 7 }
