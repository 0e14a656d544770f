// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

const (
	maxRecordBytes = 64 << 20 // of one record, decompressed
	maxBatchMemory = 1 << 30  // of all records of a batch, decompressed: they stream, so this bounds work, not memory
)

// EachRecord calls fn for each record of batch, in order, and returns fn's first
// error as it is. The slices of a Record are valid until fn returns. The CRC is not
// checked. All codecs are read, snappy both raw and in xerial's framing. Memory is
// bounded by the longest record (at most 64 MiB) whatever the batch claims. Errors:
// [ErrCorruptBatch], [ErrUnsupportedMagic], [ErrBadCodec], [ErrInvalidRecord].
func EachRecord(batch []byte, fn func(Record) error) error {
	return sharedUnpackers.EachRecord(batch, fn)
}

// EachRecord is [EachRecord] with u's decoders.
func (u *Unpackers) EachRecord(batch []byte, fn func(Record) error) error {
	return eachRecord(u, batch, fn, nil, false)
}

// EveryRecord is EachRecord for a batch that [ValidateBatch] has passed and that is not stored yet. It also refuses
// compressed bytes behind the records that the header counts: some consumers would read them. fn may not get the records
// that skip describes, if that is not nil.
func (u *Unpackers) EveryRecord(batch []byte, skip *Keyed, fn func(Record) error) error {
	return eachRecord(u, batch, fn, skip, true)
}

func eachRecord(from *Unpackers, batch []byte, fn func(Record) error, skip *Keyed, toEnd bool) error {
	h, err := ParseHeader(batch)
	if err != nil {
		return err
	}
	if h.Length > len(batch) {
		return fmt.Errorf("%w: %d bytes of a batch of %d", ErrCorruptBatch, len(batch), h.Length)
	}
	body := batch[HeaderSize:h.Length]
	if h.Codec() == CodecNone {
		return eachPlain(&h, body, skip, fn)
	}
	u, err := unpack(from, h.Codec(), body)
	if err != nil {
		return err
	}
	defer u.release()
	if err := eachStreamed(&h, u.Reader, skip, fn); err != nil {
		return err
	}
	if toEnd && u.hasMore() {
		return fmt.Errorf("%w: the batch has more than its %d records", ErrInvalidRecord, h.Records)
	}
	return nil
}

// eachPlain reads the records of an uncompressed batch where they lie.
func eachPlain(h *Header, body []byte, skip *Keyed, fn func(Record) error) error {
	var rec Record
	for i := int32(0); i < h.Records; i++ {
		if skip != nil && len(rec.Headers) == 0 { // else the next one probably has headers too
			bytes, records := skip.pass(h, body, h.Records-i-1)
			body, i = body[bytes:], i+records
		}
		size, w := varint(body)
		if w <= 0 || size < 0 || size > int64(len(body)-w) {
			return fmt.Errorf("%w: length of record %d", ErrInvalidRecord, i)
		}
		if err := rec.parse(h, body[w:w+int(size)]); err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
		if err := fn(rec); err != nil {
			return err
		}
		body = body[w+int(size):]
	}
	return nil
}

// eachStreamed reads the records of a decompressed stream, one at a time.
func eachStreamed(h *Header, br *bufio.Reader, skip *Keyed, fn func(Record) error) error {
	var rec Record
	var long bytes.Buffer
	for i := int32(0); i < h.Records; i++ {
		if skip != nil && len(rec.Headers) == 0 {
			buffered, _ := br.Peek(br.Buffered()) // neither call reads
			bytes, records := skip.pass(h, buffered, h.Records-i-1)
			_, _ = br.Discard(bytes)
			i += records
		}
		b, err := nextRecord(br, &long)
		if err != nil {
			return fmt.Errorf("%w: record %d: %w", ErrInvalidRecord, i, unexpected(err))
		}
		if err := rec.parse(h, b); err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
		if err := fn(rec); err != nil {
			return err
		}
	}
	return nil
}

// nextRecord returns a record without its length, valid until the next call. One that does not fit br's buffer is
// copied to long, which grows with the bytes that are there, not with the length that is claimed.
func nextRecord(br *bufio.Reader, long *bytes.Buffer) ([]byte, error) {
	size, err := binary.ReadVarint(br)
	switch {
	case err != nil:
		return nil, err
	case size < 0 || size > maxRecordBytes:
		return nil, fmt.Errorf("a length of %d bytes", size)
	case size > int64(br.Size()):
		long.Reset()
		_, err := io.CopyN(long, br, size)
		return long.Bytes(), err
	}
	b, err := br.Peek(int(size))
	_, _ = br.Discard(len(b)) // reads nothing, so b stays
	return b, err
}

// unexpected says io.EOF in the middle of something as what it is.
func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

var errMalformed = fmt.Errorf("%w: malformed record", ErrInvalidRecord)

// parse reads a record without its length; r's slices alias b.
func (r *Record) parse(h *Header, b []byte) error {
	if len(b) == 0 {
		return errMalformed
	}
	timestampDelta, tw := varint(b[1:]) // behind the attributes
	offsetDelta, ow := varint(b[1+tw:])
	if tw <= 0 || ow <= 0 || offsetDelta < 0 || offsetDelta > int64(h.LastOffsetDelta) {
		return errMalformed
	}
	r.Timestamp, r.Offset = h.BaseTimestamp+timestampDelta, h.BaseOffset+offsetDelta
	if h.LogAppendTime() {
		r.Timestamp = h.MaxTimestamp
	}
	r.Key, b = nullable(b[1+tw+ow:])
	r.Value, b = nullable(b)
	if r.Headers = r.Headers[:0]; len(b) == 1 && b[0] == 0 {
		return nil
	}
	return r.parseHeaders(b)
}

// parseHeaders reads the end of a record. A name is copied only if the record before has another in its place.
func (r *Record) parseHeaders(b []byte) error {
	n, w := varint(b)
	if w <= 0 || n < 0 {
		return errMalformed
	}
	b = b[w:]
	for i := range n {
		r.Headers = slices.Grow(r.Headers, 1)[:i+1]
		header := &r.Headers[i]
		key, rest := nullable(b)
		if header.Value, b = nullable(rest); key == nil || b == nil {
			return errMalformed
		}
		if header.Key != string(key) {
			header.Key = string(key)
		}
	}
	if len(b) != 0 {
		return errMalformed
	}
	return nil
}

// nullable reads a length and as many bytes; -1 is nil. If b does not begin so, rest is nil.
func nullable(b []byte) (field, rest []byte) {
	switch n, w := varint(b); {
	case w <= 0 || n < -1 || n > int64(len(b)-w):
		return nil, nil
	case n == -1:
		return nil, b[w:]
	default:
		end := w + int(n)
		return b[w:end:end], b[end:]
	}
}
