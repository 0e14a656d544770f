// SPDX-License-Identifier: Apache-2.0

package repack

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/crc"
	"github.com/millrace/millrace/internal/runtime/link/batch"
)

// Places in the head of a batch, which package batch draws, and bits of its attributes.
const (
	lengthAt, epochAt, magicAt, sumAt, attributesAt = 8, 12, 16, 17, 21
	producerAt, producerEpochAt, sequenceAt         = 43, 51, 53
	recordsAt, headBytes                            = 57, 61

	codecBits, transactionalBit, controlBit = 0x07, 0x10, 0x20
)

// A stored is a batch of a fetch whose records have not been read.
type stored struct {
	kmsg.RecordBatch
	bytes []byte
	// hidden is set for a marker, and for a batch of an aborted transaction.
	hidden bool
}

func (s *stored) after() int64 { return s.FirstOffset + int64(s.LastOffsetDelta) + 1 }

func (s *stored) codec() kgo.CompressionCodecType {
	return kgo.CompressionCodecType(s.Attributes & codecBits)
}

// intact reports whether a producer could send the batch: compaction has not changed it, and its timestamps are not the broker's.
func (s *stored) intact() bool {
	return s.Attributes&^(codecBits|transactionalBit) == 0 && s.NumRecords == s.LastOffsetDelta+1
}

func (s *stored) verify() error {
	if uint32(s.CRC) != crc.Sum(s.bytes[attributesAt:]) {
		return fmt.Errorf("%w at offset %d: its checksum is wrong", batch.ErrCorrupt, s.FirstOffset)
	}
	return nil
}

func (s *stored) isAbort() bool {
	var marker kmsg.Record
	return s.Attributes&controlBit != 0 && marker.ReadFrom(s.Records) == nil && len(marker.Key) >= 4 && binary.BigEndian.Uint16(marker.Key[2:]) == 0
}

// split appends the whole batches of an answer to all, without verifying their checksums. After an error the batches before it are good.
func split(all []stored, answer *kmsg.FetchResponseTopicPartition) ([]stored, error) {
	aborted := slices.SortedFunc(slices.Values(answer.AbortedTransactions), func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	aborting := map[int64]bool{} // by producer
	for src := answer.RecordBatches; len(src) > magicAt; {
		n := epochAt + int64(binary.BigEndian.Uint32(src[lengthAt:]))
		if n > int64(len(src)) {
			break
		}
		if src[magicAt] != 2 {
			return all, batch.ErrFormat
		}
		s := stored{bytes: src[:n:n]}
		if n < headBytes || s.ReadFrom(s.bytes) != nil || s.after() <= s.FirstOffset {
			return all, fmt.Errorf("%w at offset %d", batch.ErrCorrupt, s.FirstOffset)
		}
		for ; len(aborted) > 0 && aborted[0].FirstOffset < s.after(); aborted = aborted[1:] {
			aborting[aborted[0].ProducerID] = true
		}
		s.hidden = s.Attributes&controlBit != 0 || s.Attributes&transactionalBit != 0 && aborting[s.ProducerID]
		if s.isAbort() {
			delete(aborting, s.ProducerID)
		}
		all, src = append(all, s), src[n:]
	}
	return all, nil
}

// Adopt rewrites the head of a batch in place, so that p can send it. It returns the number of its records.
func Adopt(b []byte, p batch.Producer, sequence int32) int32 {
	before := [headBytes]byte(b)
	attributes := binary.BigEndian.Uint16(b[attributesAt:]) & codecBits
	if p.Transactional {
		attributes |= transactionalBit
	}
	clear(b[:lengthAt]) // the first offset
	binary.BigEndian.PutUint32(b[epochAt:], ^uint32(0))
	binary.BigEndian.PutUint16(b[attributesAt:], attributes)
	binary.BigEndian.PutUint64(b[producerAt:], uint64(p.ID))
	binary.BigEndian.PutUint16(b[producerEpochAt:], uint16(p.Epoch))
	binary.BigEndian.PutUint32(b[sequenceAt:], uint32(sequence))
	sum := crc.Rehead(binary.BigEndian.Uint32(b[sumAt:]), before[attributesAt:], b[attributesAt:headBytes], len(b)-headBytes)
	binary.BigEndian.PutUint32(b[sumAt:], sum)
	return int32(binary.BigEndian.Uint32(b[recordsAt:]))
}
