// SPDX-License-Identifier: Apache-2.0

// Package recordbatch implements the header and the compression codecs of Kafka's record batches (format v2, KIP-98),
// for the broker, the engine and the mirror. Each of these has its own code for the records inside a batch.
package recordbatch

import (
	"encoding/binary"

	"github.com/millrace/millrace/internal/kafka/crc"
)

// Positions of the header's fields, which are big-endian. The records follow, compressed as a whole.
const (
	baseOffsetAt      = 0
	lengthAt          = 8
	leaderEpochAt     = 12
	magicAt           = 16
	crcAt             = 17
	attributesAt      = 21
	lastOffsetDeltaAt = 23
	baseTimestampAt   = 27
	maxTimestampAt    = 35
	producerIDAt      = 43
	producerEpochAt   = 51
	baseSequenceAt    = 53
	recordsAt         = 57
)

// Offsets at which parts of the header end.
const (
	LengthEnd  = leaderEpochAt // the length field counts the bytes from here
	MagicEnd   = crcAt         // up to here, the batch formats v0, v1 and v2 have the same layout
	CRCEnd     = attributesAt  // the checksum covers the bytes from here
	HeaderSize = 61
)

// Magic is the number of the format.
const Magic = 2

// Bits of [Header.Attributes].
const (
	AttrCodec         = 7
	AttrLogAppendTime = 1 << 3
	AttrTransactional = 1 << 4
	AttrControl       = 1 << 5
	AttrDeleteHorizon = 1 << 6
)

// A Header is the fixed part of a v2 record batch.
type Header struct {
	BaseOffset      int64
	Length          int // bytes of the whole batch, header included
	LeaderEpoch     int32
	CRC             uint32
	Attributes      int16
	LastOffsetDelta int32
	BaseTimestamp   int64 // ms
	MaxTimestamp    int64 // ms
	ProducerID      int64 // -1: none
	ProducerEpoch   int16
	BaseSequence    int32
	Records         int32 // untrusted: never use it as an allocation size
}

// LastOffset is the offset of the batch's last record.
func (h *Header) LastOffset() int64 { return h.BaseOffset + int64(h.LastOffsetDelta) }

// NextOffset is the offset after the batch.
func (h *Header) NextOffset() int64 { return h.LastOffset() + 1 }

// Codec is how the records are compressed.
func (h *Header) Codec() Codec { return Codec(h.Attributes & AttrCodec) }

// LogAppendTime reports whether MaxTimestamp, set by a broker, is the time of all records.
func (h *Header) LogAppendTime() bool { return h.Attributes&AttrLogAppendTime != 0 }

// Transactional reports whether the batch belongs to a transaction.
func (h *Header) Transactional() bool { return h.Attributes&AttrTransactional != 0 }

// Control reports whether the batch holds a transaction marker.
func (h *Header) Control() bool { return h.Attributes&AttrControl != 0 }

// HasDeleteHorizon reports whether BaseTimestamp is the time after which compaction may remove the batch's tombstones.
func (h *Header) HasDeleteHorizon() bool { return h.Attributes&AttrDeleteHorizon != 0 }

// Size returns the size that the batch at the start of b claims, header included. b has at least [LengthEnd] bytes.
func Size(b []byte) int64 { return LengthEnd + int64(int32(binary.BigEndian.Uint32(b[lengthAt:]))) }

// MagicOf returns the format of the batch at the start of b, which has at least [MagicEnd] bytes.
func MagicOf(b []byte) int8 { return int8(b[magicAt]) }

// ReadHeader decodes the first [HeaderSize] bytes of b. It validates nothing.
func ReadHeader(b []byte) Header {
	be, b := binary.BigEndian, b[:HeaderSize]
	return Header{
		BaseOffset:      int64(be.Uint64(b[baseOffsetAt:])),
		Length:          int(Size(b)),
		LeaderEpoch:     int32(be.Uint32(b[leaderEpochAt:])),
		CRC:             be.Uint32(b[crcAt:]),
		Attributes:      int16(be.Uint16(b[attributesAt:])),
		LastOffsetDelta: int32(be.Uint32(b[lastOffsetDeltaAt:])),
		BaseTimestamp:   int64(be.Uint64(b[baseTimestampAt:])),
		MaxTimestamp:    int64(be.Uint64(b[maxTimestampAt:])),
		ProducerID:      int64(be.Uint64(b[producerIDAt:])),
		ProducerEpoch:   int16(be.Uint16(b[producerEpochAt:])),
		BaseSequence:    int32(be.Uint32(b[baseSequenceAt:])),
		Records:         int32(be.Uint32(b[recordsAt:])),
	}
}

// Checksum computes the CRC of a whole batch.
func Checksum(batch []byte) uint32 { return crc.Sum(batch[CRCEnd:]) }

// Seal writes h to the start of a complete batch. It computes Length and CRC, and sets them in both h and the batch.
func (h *Header) Seal(batch []byte) {
	h.put(batch)
	h.putCRC(batch, Checksum(batch))
}

// Replace is like [Header.Seal], for a batch that already has a header. It derives the new CRC from the old one without
// reading the records, so damage to them stays detectable.
func (h *Header) Replace(batch []byte) {
	old := [HeaderSize]byte(batch)
	h.put(batch)
	h.putCRC(batch, crc.Rehead(binary.BigEndian.Uint32(old[crcAt:]), old[CRCEnd:], batch[CRCEnd:HeaderSize], len(batch)-HeaderSize))
}

// PutPosition writes BaseOffset and LeaderEpoch to a batch. The checksum does not cover them.
func (h *Header) PutPosition(batch []byte) {
	binary.BigEndian.PutUint64(batch[baseOffsetAt:], uint64(h.BaseOffset))
	binary.BigEndian.PutUint32(batch[leaderEpochAt:], uint32(h.LeaderEpoch))
}

func (h *Header) put(batch []byte) {
	h.Length = len(batch)
	be, b := binary.BigEndian, batch[:HeaderSize]
	h.PutPosition(b)
	be.PutUint32(b[lengthAt:], uint32(h.Length-LengthEnd))
	b[magicAt] = Magic
	be.PutUint16(b[attributesAt:], uint16(h.Attributes))
	be.PutUint32(b[lastOffsetDeltaAt:], uint32(h.LastOffsetDelta))
	be.PutUint64(b[baseTimestampAt:], uint64(h.BaseTimestamp))
	be.PutUint64(b[maxTimestampAt:], uint64(h.MaxTimestamp))
	be.PutUint64(b[producerIDAt:], uint64(h.ProducerID))
	be.PutUint16(b[producerEpochAt:], uint16(h.ProducerEpoch))
	be.PutUint32(b[baseSequenceAt:], uint32(h.BaseSequence))
	be.PutUint32(b[recordsAt:], uint32(h.Records))
}

func (h *Header) putCRC(batch []byte, sum uint32) {
	h.CRC = sum
	binary.BigEndian.PutUint32(batch[crcAt:], sum)
}
