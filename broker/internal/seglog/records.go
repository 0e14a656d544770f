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

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// maxHeaders limits the headers of a record. A two-byte header takes twenty times as much memory once parsed.
const maxHeaders = 1 << 20

// Limits on decompressed sizes. Records are decompressed one at a time, so the batch limit bounds only CPU time.
const (
	maxRecordBytes = 64 << 20 // the limit for one record
	maxBatchMemory = 1 << 30  // for a stored batch; high, because a mirror or an old release may have written it
)

// EachRecord calls fn for each record of a batch, in order, and returns fn's first error unchanged. The slices of a
// Record are valid until fn returns. The CRC is not checked. All codecs are supported, and snappy may be raw or in
// xerial's framing. Memory use is bounded by the longest record (at most 64 MiB), whatever lengths the batch claims.
// Errors: [ErrCorruptBatch], [ErrUnsupportedMagic], [ErrBadCodec], [ErrInvalidRecord].
func EachRecord(batch []byte, fn func(Record) error) error {
	return sharedUnpackers.EachRecord(batch, fn)
}

// EachRecord is [EachRecord] with u's decoders.
func (u *Unpackers) EachRecord(batch []byte, fn func(Record) error) error {
	return eachRecord(u, batch, fn, nil, false)
}

// EveryRecord is a stricter EachRecord, for a produced batch that has passed [ValidateBatch]. It also rejects input
// that would stop or mislead a consumer: non-consecutive offsets, bytes after the last record, and a compressed stream
// with a bad end. More than 256 MiB of records is rejected with [ErrTooLarge]. If a [Keyed] filter is given,
// EveryRecord need not call fn for the records that match it.
func (u *Unpackers) EveryRecord(batch []byte, skip *Keyed, fn func(Record) error) error {
	return eachRecord(u, batch, fn, skip, true)
}

func eachRecord(from *Unpackers, batch []byte, fn func(Record) error, skip *Keyed, isNew bool) error {
	h, err := ParseHeader(batch)
	if err != nil {
		return err
	}
	if h.Length > len(batch) {
		return fmt.Errorf("%w: %d bytes of a batch of %d", ErrCorruptBatch, len(batch), h.Length)
	}
	body := batch[recordbatch.HeaderSize:h.Length]
	if h.Codec() == recordbatch.CodecNone {
		return eachPlain(&h, body, skip, fn)
	}
	u, err := unpack(from, h.Codec(), body)
	if err != nil {
		return err
	}
	defer u.release()
	if !isNew {
		return eachStreamed(&h, u, skip, false, fn)
	}
	u.limited.N = recordbatch.MaxDecompressed + 1
	if err = eachStreamed(&h, u, skip, true, fn); err == nil {
		err = u.end(&h)
	}
	if u.limited.N == 0 {
		return fmt.Errorf("%w: the batch decompresses to more than %d MiB", ErrTooLarge, recordbatch.MaxDecompressed>>20)
	}
	return err
}

// eachPlain reads the records of an uncompressed batch in place.
func eachPlain(h *recordbatch.Header, body []byte, skip *Keyed, fn func(Record) error) error {
	var rec Record
	for i := int32(0); i < h.Records; i++ {
		if skip != nil && len(rec.Headers) == 0 { // after a record with headers, the next probably cannot be skipped
			bytes, records := skip.pass(h, body, i)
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

// eachStreamed reads the records of a decompressed stream, one at a time. If gapless is set, the offset deltas must be
// 0, 1, ...
func eachStreamed(h *recordbatch.Header, u *unpacker, skip *Keyed, gapless bool, fn func(Record) error) error {
	var rec Record
	br := u.Reader
	for i := int32(0); i < h.Records; i++ {
		if skip != nil && len(rec.Headers) == 0 {
			buffered, _ := br.Peek(br.Buffered()) // neither call reads
			bytes, records := skip.pass(h, buffered, i)
			_, _ = br.Discard(bytes)
			i += records
		}
		b, err := nextRecord(br, &u.long)
		if err != nil {
			return fmt.Errorf("%w: record %d: %w", ErrInvalidRecord, i, unexpected(err))
		}
		if err := rec.parse(h, b); err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
		if gapless && rec.Offset != h.BaseOffset+int64(i) {
			return fmt.Errorf("%w: offset delta of record %d", ErrInvalidRecord, i)
		}
		if err := fn(rec); err != nil {
			return err
		}
	}
	return nil
}

// nextRecord returns a record without its length, valid until the next call. A record that does not fit br's buffer is
// copied to the second buffer, which grows with the bytes actually read, not with the claimed length.
func nextRecord(br *bufio.Reader, long *bytes.Buffer) ([]byte, error) {
	size, err := binary.ReadVarint(br)
	switch {
	case err != nil:
		return nil, err
	case size < 0 || size > maxRecordBytes:
		return nil, fmt.Errorf("a length of %d bytes; a compressed record may have %d MiB", size, maxRecordBytes>>20)
	case size > int64(br.Size()):
		long.Reset()
		_, err := io.CopyN(long, br, size)
		return long.Bytes(), err
	}
	b, err := br.Peek(int(size))
	_, _ = br.Discard(len(b)) // reads nothing, so b stays valid
	return b, err
}

// unexpected converts io.EOF to io.ErrUnexpectedEOF.
func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

var errMalformed = fmt.Errorf("%w: malformed record", ErrInvalidRecord)

// parse reads a record without its length; r's slices alias b.
func (r *Record) parse(h *recordbatch.Header, b []byte) error {
	if len(b) == 0 {
		return errMalformed
	}
	timestampDelta, tw := varint(b[1:]) // after the attributes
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

// parseHeaders reads a record's headers. A name is copied only if it differs from the previous record's name at that
// index.
func (r *Record) parseHeaders(b []byte) error {
	n, w := varint(b)
	if w <= 0 || n < 0 || n > int64(len(b)/2) {
		return errMalformed
	}
	if n > maxHeaders {
		return fmt.Errorf("%w: %d headers, at most %d are allowed", ErrInvalidRecord, n, maxHeaders)
	}
	b, r.Headers = b[w:], slices.Grow(r.Headers, int(n))[:n]
	for i := range n {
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

// nullable reads a length-prefixed field; length -1 is nil. If the field is malformed, rest is nil.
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
