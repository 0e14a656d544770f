// SPDX-License-Identifier: Apache-2.0

package repack

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// A stored is a fetched batch whose records have not been decoded.
type stored struct {
	recordbatch.Header
	bytes []byte
	// hidden is set for a batch that is not copied: a transaction marker, or a batch of an aborted transaction.
	hidden bool
}

func (s *stored) codec() kgo.CompressionCodecType {
	return kgo.CompressionCodecType(s.Codec())
}

// intact reports whether a producer could send the batch unchanged: compaction has not changed it, and it does not have
// log append times.
func (s *stored) intact() bool {
	return s.Attributes&^(recordbatch.AttrCodec|recordbatch.AttrTransactional) == 0 && s.Records == s.LastOffsetDelta+1
}

func (s *stored) verify() error {
	if s.CRC != recordbatch.Checksum(s.bytes) {
		return fmt.Errorf("%w at offset %d: its checksum is wrong", batch.ErrCorrupt, s.BaseOffset)
	}
	return nil
}

func (s *stored) isAbort() bool {
	var marker kmsg.Record
	return s.Control() && marker.ReadFrom(s.bytes[recordbatch.HeaderSize:]) == nil && len(marker.Key) >= 4 && binary.BigEndian.Uint16(marker.Key[2:]) == 0
}

// split appends the complete batches of a response to all, without verifying their checksums. On error, the batches
// already appended are valid.
func split(all []stored, fetched *kmsg.FetchResponseTopicPartition) ([]stored, error) {
	aborted := slices.SortedFunc(slices.Values(fetched.AbortedTransactions), func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	aborting := map[int64]bool{} // the producer ids whose current transaction is aborted
	for src := fetched.RecordBatches; len(src) >= recordbatch.MagicEnd; {
		n := recordbatch.Size(src)
		if n > int64(len(src)) {
			break
		}
		if recordbatch.MagicOf(src) != recordbatch.Magic {
			return all, batch.ErrFormat
		}
		if n < recordbatch.HeaderSize {
			return all, fmt.Errorf("%w: it is %d bytes long", batch.ErrCorrupt, n)
		}
		s := stored{Header: recordbatch.ReadHeader(src), bytes: src[:n:n]}
		if s.NextOffset() <= s.BaseOffset {
			return all, fmt.Errorf("%w at offset %d", batch.ErrCorrupt, s.BaseOffset)
		}
		for ; len(aborted) > 0 && aborted[0].FirstOffset < s.NextOffset(); aborted = aborted[1:] {
			aborting[aborted[0].ProducerID] = true
		}
		s.hidden = s.Control() || s.Transactional() && aborting[s.ProducerID]
		if s.isAbort() {
			delete(aborting, s.ProducerID)
		}
		all, src = append(all, s), src[n:]
	}
	return all, nil
}

// Adopt rewrites the header of a batch in place, so that the producer p can send it. It returns the number of records
// in the batch.
func Adopt(b []byte, p batch.Producer, sequence int32) int32 {
	h := recordbatch.ReadHeader(b)
	p.Assign(&h, sequence)
	h.Replace(b)
	return h.Records
}
