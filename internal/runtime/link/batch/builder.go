// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/crc"
	"github.com/millrace/millrace/internal/plan"
)

// A Builder makes one batch after another, in the same memory. The zero value is ready.
type Builder struct {
	buf     []byte // the head, to be filled in, and records
	headers []byte // of the last record that had some
	first   int64  // timestamp
	latest  int64  // timestamp
	records int32
}

// Records is how many records there are so far.
func (b *Builder) Records() int32 { return b.records }

// Len is the size so far in bytes, not compressed.
func (b *Builder) Len() int { return len(b.buf) }

// Cap is the memory that it holds, in bytes.
func (b *Builder) Cap() int { return cap(b.buf) + cap(b.headers) }

// Reset empties it.
func (b *Builder) Reset() { b.buf, b.records = b.buf[:0], 0 }

// Add encodes a record. Nil is a null. Nothing of what is given is kept.
func (b *Builder) Add(key, value []byte, timestamp int64, headers []plan.Header) {
	if len(headers) == 0 {
		b.AddEncoded(key, value, timestamp, noHeaders)
		return
	}
	b.headers = AppendHeaders(b.headers[:0], headers...)
	b.AddEncoded(key, value, timestamp, b.headers)
}

var noHeaders = AppendHeaders(nil)

// AppendHeaders appends the headers of a record as they stand in a batch.
func AppendHeaders(dst []byte, headers ...plan.Header) []byte {
	dst = binary.AppendVarint(dst, int64(len(headers)))
	for _, h := range headers {
		dst = append(binary.AppendVarint(dst, int64(len(h.Key))), h.Key...)
		dst = append(binary.AppendUvarint(dst, uint64(sizeOf(h.Value))), h.Value...)
	}
	return dst
}

// AddEncoded is Add with headers from [AppendHeaders].
func (b *Builder) AddEncoded(key, value []byte, timestamp int64, headers []byte) {
	// In the usual record no number has more than four bytes. Each is written as four, and the rest is overwritten.
	const most = 1 << 26
	at, size, delta := len(b.buf), len(key)+len(value)+len(headers), zigzag(timestamp-b.first)
	if b.records == 0 || uint64(size)|delta|uint64(b.records) >= most || size+framing > cap(b.buf)-at {
		b.addAny(key, value, timestamp, headers)
		return
	}
	time, n1 := spread(uint32(delta))
	offset, n2 := spread(uint32(b.records) << 1)
	keySize, n3 := spread(sizeOf(key))
	valueSize, n4 := spread(sizeOf(value))
	length, n := spread(uint32(1+n1+n2+n3+n4+size) << 1)
	buf, le := b.buf[at:at+size+framing], binary.LittleEndian
	le.PutUint64(buf, uint64(length)) // and the attributes
	n++
	le.PutUint32(buf[n:], time)
	le.PutUint32(buf[n+n1:], offset)
	le.PutUint32(buf[n+n1+n2:], keySize)
	n += n1 + n2 + n3
	n += copy(buf[n:], key)
	le.PutUint32(buf[n:], valueSize)
	n += n4 + copy(buf[n+n4:], value)
	if buf[n] = headers[0]; len(headers) > 1 {
		copy(buf[n:], headers)
	}
	b.buf, b.latest = b.buf[:at+n+len(headers)], max(b.latest, timestamp)
	b.records++
}

// framing is the most bytes of a record's lengths, attributes and deltas.
const framing = 4*binary.MaxVarintLen32 + 1 + binary.MaxVarintLen64

// addAny is AddEncoded for any record.
func (b *Builder) addAny(key, value []byte, timestamp int64, headers []byte) {
	if b.records == 0 {
		b.first, b.latest = timestamp, timestamp
		b.buf = append(b.buf[:0], make([]byte, headBytes)...)
	}
	size := len(key) + len(value) + len(headers)
	if end := len(b.buf) + size + framing; end > cap(b.buf) { // append would grow a large batch by a quarter, and copy it five times over
		b.buf = append(make([]byte, 0, max(end, min(2*cap(b.buf), end+mostGrowth))), b.buf...)
	}
	delta, offset := zigzag(timestamp-b.first), uint64(b.records)<<1
	keySize, valueSize := uint64(sizeOf(key)), uint64(sizeOf(value))
	buf := binary.AppendVarint(b.buf, int64(1+uvarintLen(delta)+uvarintLen(offset)+uvarintLen(keySize)+uvarintLen(valueSize)+size))
	buf = binary.AppendUvarint(binary.AppendUvarint(append(buf, 0), delta), offset) // 0: the attributes
	buf = append(binary.AppendUvarint(buf, keySize), key...)
	buf = append(binary.AppendUvarint(buf, valueSize), value...)
	b.buf, b.latest = append(buf, headers...), max(b.latest, timestamp)
	b.records++
}

// mostGrowth is the most room, in bytes, that a batch gets beyond its records.
const mostGrowth = 512 << 10

// A Producer is who a batch is from, for the broker to know it again (KIP-98).
type Producer struct {
	ID            int64
	Epoch         int16
	Transactional bool
}

// A Scratch is memory that batches are compressed in, one after the other.
type Scratch struct {
	packed bytes.Buffer
	out    []byte
}

// Finish gives the batch that has been added, compressed if that makes it smaller. Its bytes
// are the builder's until Reset, or the scratch's until its next use. Without a compressor, nil,
// the scratch may be nil as well.
func (b *Builder) Finish(p Producer, sequence int32, comp kgo.Compressor, s *Scratch) []byte {
	h, codec := b.buf, kgo.CodecNone
	if comp != nil {
		s.packed.Reset()
		packed, with := comp.Compress(&s.packed, h[headBytes:])
		if with > kgo.CodecNone && len(packed) < len(h)-headBytes {
			s.out = append(append(s.out[:0], h[:headBytes]...), packed...)
			h, codec = s.out, with
		}
	}
	clear(h[:8]) // base offset
	binary.BigEndian.PutUint32(h[8:], uint32(len(h)-lengthAfter))
	binary.BigEndian.PutUint32(h[12:], ^uint32(0)) // leader epoch: the broker's to fill in
	h[16] = magic
	attributes := uint16(codec)
	if p.Transactional {
		attributes |= attrTransactional
	}
	binary.BigEndian.PutUint16(h[21:], attributes)
	binary.BigEndian.PutUint32(h[23:], uint32(b.records-1))
	binary.BigEndian.PutUint64(h[27:], uint64(b.first))
	binary.BigEndian.PutUint64(h[35:], uint64(b.latest))
	binary.BigEndian.PutUint64(h[43:], uint64(p.ID))
	binary.BigEndian.PutUint16(h[51:], uint16(p.Epoch))
	binary.BigEndian.PutUint32(h[53:], uint32(sequence))
	binary.BigEndian.PutUint32(h[57:], uint32(b.records))
	binary.BigEndian.PutUint32(h[17:], crc.Sum(h[summedAt:]))
	return h
}

func zigzag(v int64) uint64 { return uint64(v<<1 ^ v>>63) }

// sizeOf returns the length of b, which is -1 for nil, in zigzag form.
func sizeOf(b []byte) uint32 {
	if b == nil {
		return 1
	}
	return uint32(len(b)) << 1
}

// spread returns the n bytes of the varint of u, which is below 1<<28, the first one lowest.
func spread(u uint32) (varint uint32, n int) {
	switch {
	case u < 1<<7:
		return u, 1
	case u < 1<<14:
		return u + u&^0x7f + 0x80, 2
	case u < 1<<21:
		return u + u&^0x7f + u&^0x3fff<<1 + 0x8080, 3
	}
	return u + u&^0x7f + u&^0x3fff<<1 + u&^0x1fffff<<2 + 0x808080, 4
}

func uvarintLen(u uint64) int { return (bits.Len64(u|1) + 6) / 7 }
