// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"sync"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/crc"
	"github.com/millrace/millrace/internal/plan"
)

// A Builder makes one batch after another, in the same memory. The zero value is ready.
type Builder struct {
	buf     []byte  // the head, to be filled in, and records
	memory  *[]byte // of buf, empty
	first   int64   // timestamp
	latest  int64   // timestamp
	records int32
}

// Records is how many records there are so far.
func (b *Builder) Records() int32 { return b.records }

// Len is the size so far in bytes, not compressed.
func (b *Builder) Len() int { return len(b.buf) }

// Cap is the memory that it holds, in bytes.
func (b *Builder) Cap() int { return cap(b.buf) }

// Reset empties it.
func (b *Builder) Reset() { b.buf, b.records = b.buf[:0], 0 }

// Add encodes a record. Nil is a null. Nothing of what is given is kept.
func (b *Builder) Add(key, value []byte, timestamp int64, headers []plan.Header) {
	if len(headers) == 0 {
		b.AddPlain(key, value, timestamp)
		return
	}
	tail := headersLen(headers)
	b.add(key, value, timestamp, tail)
	putHeaders(b.buf[len(b.buf)-tail:], headers)
}

// AddPlain is Add without headers.
func (b *Builder) AddPlain(key, value []byte, timestamp int64) { b.add(key, value, timestamp, 1) }

// AddEncoded is Add with headers from [AppendHeaders].
func (b *Builder) AddEncoded(key, value []byte, timestamp int64, headers []byte) {
	b.add(key, value, timestamp, len(headers))
	copy(b.buf[len(b.buf)-len(headers):], headers)
}

// add encodes a record whose headers take tail bytes. It writes only the first of them, a zero, which means none.
//
// In the usual record no number has more than four bytes. Each is written as four, and the rest is overwritten. The
// room for the whole record is checked once, so its parts are written without checks of bounds.
func (b *Builder) add(key, value []byte, timestamp int64, tail int) {
	const most = 1 << 26
	size, delta := len(key)+len(value)+tail, zigzag(timestamp-b.first)
	if b.records == 0 || uint64(size)|delta|uint64(b.records) >= most || size+framing > cap(b.buf)-len(b.buf) {
		b.addAny(key, value, timestamp, tail)
		return
	}
	b.latest = max(b.latest, timestamp)
	time, n1 := spread(uint32(delta))
	offset, n2 := spread(uint32(b.records) << 1)
	b.records++
	keySize, n3 := spread(sizeOf(key))
	valueSize, n4 := spread(sizeOf(value))
	size += 1 + n1 + n2 + n3 + n4
	length, n := spread(uint32(size) << 1)
	at := unsafe.Add(unsafe.Pointer(unsafe.SliceData(b.buf)), len(b.buf))
	b.buf = b.buf[:len(b.buf)+n+size]
	at = put(put(at, length, n), 0, 1) // and the attributes
	at = put(put(put(at, time, n1), offset, n2), keySize, n3)
	afterKey := put(unsafe.Add(at, len(key)), valueSize, n4)
	*(*byte)(unsafe.Add(afterKey, len(value))) = 0
	if !copyShort(at, key) {
		copy(unsafe.Slice((*byte)(at), len(key)), key)
	}
	if !copyShort(afterKey, value) {
		copy(unsafe.Slice((*byte)(afterKey), len(value)), value)
	}
}

// put writes four bytes of a varint that has n, and returns the place behind it.
func put(at unsafe.Pointer, varint uint32, n int) unsafe.Pointer {
	binary.LittleEndian.PutUint32((*[4]byte)(at)[:], varint)
	return unsafe.Add(at, n)
}

// copyShort copies src if it has 8 to 16 bytes, as most keys and numbers do. That needs no call.
func copyShort(to unsafe.Pointer, src []byte) bool {
	last := len(src) - 8
	if uint(last) > 8 {
		return false
	}
	from := unsafe.Pointer(unsafe.SliceData(src))
	*(*[8]byte)(to) = *(*[8]byte)(from)
	*(*[8]byte)(unsafe.Add(to, last)) = *(*[8]byte)(unsafe.Add(from, last))
	return true
}

// framing is the most bytes of a record's lengths, attributes and deltas.
const framing = 4*binary.MaxVarintLen32 + 1 + binary.MaxVarintLen64

// addAny is add for any record.
func (b *Builder) addAny(key, value []byte, timestamp int64, tail int) {
	size := len(key) + len(value) + tail
	b.Reserve(max(len(b.buf), headBytes) + size + framing)
	if b.records == 0 {
		b.first, b.latest, b.buf = timestamp, timestamp, b.buf[:headBytes]
	}
	delta, offset := zigzag(timestamp-b.first), uint64(b.records)<<1
	keySize, valueSize := uint64(sizeOf(key)), uint64(sizeOf(value))
	buf := binary.AppendVarint(b.buf, int64(1+uvarintLen(delta)+uvarintLen(offset)+uvarintLen(keySize)+uvarintLen(valueSize)+size))
	buf = binary.AppendUvarint(binary.AppendUvarint(append(buf, 0), delta), offset) // 0: the attributes
	buf = append(binary.AppendUvarint(buf, keySize), key...)
	buf = append(binary.AppendUvarint(buf, valueSize), value...)
	b.buf, b.latest = append(buf, 0)[:len(buf)+tail], max(b.latest, timestamp)
	b.records++
}

// A Producer is who a batch is from, for the broker to know it again (KIP-98).
type Producer struct {
	ID            int64
	Epoch         int16
	Transactional bool
}

// A Scratch is the memory of compressed batches, one after the other.
type Scratch struct{ out Builder }

// packers are the buffers of compressors. They need room for the worst case, which is more than the batch itself.
var packers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// Release gives the memory to others.
func (s *Scratch) Release() { s.out.Release() }

// Finish gives the batch that has been added, compressed if that makes it smaller. Its bytes
// are the builder's until Reset, or the scratch's until its next use. Without a compressor, nil,
// the scratch may be nil as well.
func (b *Builder) Finish(p Producer, sequence int32, comp kgo.Compressor, s *Scratch) []byte {
	h, codec := b.buf, kgo.CodecNone
	if comp != nil {
		room := packers.Get().(*bytes.Buffer)
		defer packers.Put(room)
		room.Reset()
		packed, with := comp.Compress(room, h[headBytes:])
		if with > kgo.CodecNone && len(packed) < len(h)-headBytes {
			s.out.Reserve(headBytes + len(packed))
			h, codec = append(append(s.out.buf[:0], h[:headBytes]...), packed...), with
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
