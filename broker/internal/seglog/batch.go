// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// ParseHeader reads the header at the start of b, which may be longer or shorter than the batch. It checks that the
// header is self-consistent, but not the CRC. Errors: [ErrCorruptBatch], [ErrUnsupportedMagic].
func ParseHeader(b []byte) (recordbatch.Header, error) {
	if len(b) < recordbatch.MagicEnd {
		return recordbatch.Header{}, fmt.Errorf("%w: %d bytes are too few for a batch", ErrCorruptBatch, len(b))
	}
	if magic := recordbatch.MagicOf(b); magic != recordbatch.Magic {
		if magic == 0 || magic == 1 {
			return recordbatch.Header{}, fmt.Errorf("%w: magic %d", ErrUnsupportedMagic, magic)
		}
		return recordbatch.Header{}, fmt.Errorf("%w: magic %d", ErrCorruptBatch, magic)
	}
	if len(b) < recordbatch.HeaderSize {
		return recordbatch.Header{}, fmt.Errorf("%w: %d bytes are too few for a header", ErrCorruptBatch, len(b))
	}
	if size := recordbatch.Size(b); size < recordbatch.HeaderSize || size > math.MaxInt32 {
		return recordbatch.Header{}, fmt.Errorf("%w: batch length %d", ErrCorruptBatch, size-recordbatch.LengthEnd)
	}
	h := recordbatch.ReadHeader(b)
	if h.LastOffsetDelta < 0 || h.Records < 0 || h.BaseOffset < 0 || h.BaseOffset > math.MaxInt64-math.MaxInt32-1 {
		return recordbatch.Header{}, fmt.Errorf("%w: base offset %d, last offset delta %d, %d records",
			ErrCorruptBatch, h.BaseOffset, h.LastOffsetDelta, h.Records)
	}
	return h, nil
}

// checkCRC compares the CRC of a whole batch with that in its header.
func checkCRC(batch []byte, h *recordbatch.Header) error {
	if sum := recordbatch.Checksum(batch[:h.Length]); sum != h.CRC {
		return fmt.Errorf("%w: CRC-32C is %08x, the header says %08x", ErrCorruptBatch, sum, h.CRC)
	}
	return nil
}

// A Batch is a record batch that [ValidateBatch] has accepted. [Log.AppendBatch] does not check it again.
//
// The first batch of a transaction must be verified, because a delayed batch could open a transaction that never ends.
// So the log first rejects the batch with [ErrUnverified], and returns a number called a ticket. The caller asks the
// transaction coordinator whether the partition is part of the transaction, and then appends the batch again with the
// ticket. The ticket becomes invalid if a transaction of the producer ends in the meantime.
type Batch struct {
	recordbatch.Header
	Ticket uint32
	bytes  []byte
}

// Trusted is the ticket for callers that themselves guarantee that the transaction is open.
const Trusted = math.MaxUint32

// Bytes returns the whole batch.
func (b *Batch) Bytes() []byte { return b.bytes }

// ValidateBatch checks one v2 batch as a client sent it; b must hold exactly that batch. The returned Batch aliases b.
// The records of a compressed batch are not decompressed. Errors: [ErrCorruptBatch], [ErrUnsupportedMagic],
// [ErrBadCodec], [ErrInvalidRecord], and [ErrTooLarge] if the batch is longer than maxBytes.
func ValidateBatch(b []byte, maxBytes int) (Batch, error) {
	h, err := ParseHeader(b)
	if err == nil {
		err = validate(b, &h, maxBytes)
	}
	if err != nil {
		return Batch{}, err
	}
	return Batch{Header: h, bytes: b}, nil
}

func validate(b []byte, h *recordbatch.Header, maxBytes int) error {
	switch {
	case h.Length > len(b):
		return fmt.Errorf("%w: %d bytes of a batch of %d", ErrCorruptBatch, len(b), h.Length)
	case h.Length > maxBytes:
		return tooLarge(h, maxBytes)
	case h.Length < len(b):
		return fmt.Errorf("%w: %d bytes follow the batch", ErrInvalidRecord, len(b)-h.Length)
	}
	if err := checkCRC(b, h); err != nil {
		return err
	}
	if h.Codec() > recordbatch.CodecZstd {
		return fmt.Errorf("%w %d", ErrBadCodec, h.Codec())
	}
	if err := checkClient(h); err != nil {
		return err
	}
	if h.Codec() == recordbatch.CodecNone {
		return checkRecords(b[recordbatch.HeaderSize:], h.Records)
	}
	return nil
}

func tooLarge(h *recordbatch.Header, maxBytes int) error {
	return fmt.Errorf("%w: %d bytes, at most %d are allowed", ErrTooLarge, h.Length, maxBytes)
}

// checkClient rejects headers that a client must not send.
func checkClient(h *recordbatch.Header) error {
	switch {
	case h.Records == 0 || int64(h.Records) != int64(h.LastOffsetDelta)+1:
		return fmt.Errorf("%w: %d records, last offset delta %d", ErrInvalidRecord, h.Records, h.LastOffsetDelta)
	case h.Control():
		return fmt.Errorf("%w: a control batch from a client", ErrInvalidRecord)
	case h.LogAppendTime():
		return fmt.Errorf("%w: log append time from a client", ErrInvalidRecord)
	case h.HasDeleteHorizon():
		return fmt.Errorf("%w: a delete horizon from a client", ErrInvalidRecord)
	case h.ProducerID >= 0 && (h.BaseSequence < 0 || h.ProducerEpoch < 0):
		return fmt.Errorf("%w: producer %d with epoch %d, sequence %d",
			ErrInvalidRecord, h.ProducerID, h.ProducerEpoch, h.BaseSequence)
	case h.Transactional() && h.ProducerID < 0:
		return fmt.Errorf("%w: transactional without a producer id", ErrInvalidRecord)
	}
	return nil
}

// varint returns a zigzag varint and its width, which is <= 0 if b has no valid varint. It is short enough to be
// inlined.
func varint(b []byte) (v int64, width int) {
	var u uint64
	for i, c := range b {
		if i == binary.MaxVarintLen64-1 && c > 1 {
			break
		}
		if u |= uint64(c&0x7f) << (7 * uint(i) & 63); c < 0x80 {
			return int64(u>>1) ^ -int64(u&1), i + 1
		}
	}
	return 0, 0
}
