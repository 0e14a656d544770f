// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// foreignProducer is a bit that is set in the producer ids of batches copied from another cluster. It keeps them apart
// from local producer ids, which are far lower. A local producer with the same id as a foreign one would be fenced, or
// its first batches would be dropped as duplicates.
const foreignProducer = 1 << 62

// Mirror appends the batches of a fetch from another cluster at their original offsets, and ignores a partial batch at
// the end. It modifies data: each batch gets the given leader epoch, and its producer id is marked as foreign. It
// returns the byte and record counts of the complete batches. Errors: those of [Log.Replicate], and
// [ErrUnsupportedMagic].
func (l *Log) Mirror(data []byte, epoch int32, now time.Time) (bytes int, records int64, err error) {
	for {
		h, ok, err := FirstBatch(data[bytes:])
		if err != nil && bytes == 0 {
			return 0, 0, fmt.Errorf("mirror at offset %d: %w", l.end.Load(), err)
		}
		if !ok { // a bad batch is reported by the next call, whose data starts with it
			return bytes, records, l.Replicate(data[:bytes], epoch, now)
		}
		adopt(data[bytes:bytes+h.Length], &h, epoch)
		bytes, records = bytes+h.Length, records+int64(h.Records)
	}
}

// FirstBatch returns the header of the batch at the start of data, and whether that batch is complete and valid.
func FirstBatch(data []byte) (h recordbatch.Header, ok bool, err error) {
	if len(data) < recordbatch.LengthEnd || recordbatch.Size(data) > int64(len(data)) {
		return h, false, nil
	}
	if h, err = ParseHeader(data); err == nil {
		err = checkCRC(data, &h)
	}
	return h, err == nil, err
}

// adopt rewrites the leader epoch and producer id of another cluster's batch for this log.
func adopt(batch []byte, h *recordbatch.Header, epoch int32) {
	if h.LeaderEpoch = epoch; h.ProducerID < 0 {
		h.PutPosition(batch)
		return
	}
	h.ProducerID |= foreignProducer
	h.Seal(batch)
}

// EndsWith reports whether the log's last batch may be a copy of the batch at the start of data. h is that batch's
// header, from [FirstBatch]. The two need not be equal, because compaction in either cluster may have removed some or
// all of the records.
func (l *Log) EndsWith(data []byte, h recordbatch.Header) (bool, error) {
	end := l.end.Load()
	if h.NextOffset() != end {
		return false, nil
	}
	last, err := l.Read(end-1, 0, end, true)
	if err != nil || len(last.Data) == 0 {
		return true, err
	}
	own, err := ParseHeader(last.Data)
	if err != nil || own.Records == 0 || h.Records == 0 {
		return true, err
	}
	adopt(data[:h.Length], &h, own.LeaderEpoch)
	switch {
	case own.BaseOffset != h.BaseOffset, own.ProducerID != h.ProducerID, own.BaseSequence != h.BaseSequence, own.Control() != h.Control():
		return false, nil
	case own.Control(): // the bytes may differ: see addFirstOffset
		ours, _ := ParseMarker(&own, last.Data)
		theirs, _ := ParseMarker(&h, data[:h.Length])
		return ours == theirs, nil
	default:
		return own.CRC == h.CRC || compacted(&own) || compacted(&h), nil
	}
}

// compacted reports whether compaction has rewritten the batch.
func compacted(h *recordbatch.Header) bool {
	return h.Records <= h.LastOffsetDelta || h.HasDeleteHorizon()
}

// AbortOpen appends an abort marker for each open transaction.
func (l *Log) AbortOpen(epoch int32, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.producers.open() {
		m := Marker{ProducerID: o.ProducerID, ProducerEpoch: o.ProducerEpoch}
		if _, err := l.appendMarker(&m, o.First, epoch, now); err != nil {
			return fmt.Errorf("abort the transaction at offset %d: %w", o.First, err)
		}
	}
	return nil
}
