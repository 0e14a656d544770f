// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"fmt"
	"math"
	"sort"
	"time"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// Replicate appends whole batches of a leader's log, keeping their offsets and leader epochs. The batches may skip
// offsets that the leader has compacted away. A batch with an epoch above maxEpoch is rejected. After an error, the
// batches that were already appended stay in the log.
//
// Errors: [ErrCorruptBatch], [ErrOffsetOutOfRange] for a batch that begins before the log end offset,
// [ErrStaleLeaderEpoch], and the disk and closed-log errors of [Log.AppendBatch].
func (l *Log) Replicate(data []byte, maxEpoch int32, now time.Time) error {
	if err := l.allowGaps(data); err != nil {
		return fmt.Errorf("replicate: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	nowMs := now.UnixMilli()
	l.producers.sweep(nowMs, l.Tuning().ProducerExpiry.Milliseconds())
	for len(data) > 0 {
		h, err := ParseHeader(data)
		if err == nil {
			err = l.checkCopy(data, &h, maxEpoch)
		}
		if err == nil {
			err = l.appendCopy(&Batch{Header: h, bytes: data[:h.Length]}, nowMs)
		}
		if err != nil {
			return fmt.Errorf("replicate at offset %d: %w", l.end.Load(), err)
		}
		data = data[h.Length:]
	}
	l.flushLater()
	return nil
}

// allowGaps looks for offset gaps in data. It durably records that the log may have gaps, up to the last one found.
func (l *Log) allowGaps(data []byte) error {
	sparse, next := int64(0), l.end.Load()
	for {
		h, err := ParseHeader(data[:min(len(data), recordbatch.HeaderSize)])
		if err != nil || h.Length > len(data) {
			break // the append reports it
		}
		if h.BaseOffset > next {
			sparse = h.NextOffset()
		}
		if next, data = h.NextOffset(), data[h.Length:]; len(data) == 0 {
			break
		}
	}
	if sparse <= l.sparse.Load() {
		return nil
	}
	l.meta.Lock()
	defer l.meta.Unlock()
	if l.closed.Load() {
		return ErrClosed
	}
	return l.writeCleaned(l.cleaned.Load(), max(sparse, l.sparse.Load()))
}

func (l *Log) checkCopy(data []byte, h *recordbatch.Header, maxEpoch int32) error {
	switch latest := l.epochs.latest(); {
	case h.Length > len(data):
		return fmt.Errorf("%w: %d bytes of a batch of %d", ErrCorruptBatch, len(data), h.Length)
	case h.BaseOffset < l.end.Load():
		return fmt.Errorf("%w: the batch begins at %d", ErrOffsetOutOfRange, h.BaseOffset)
	case h.LeaderEpoch < latest || h.LeaderEpoch > maxEpoch:
		return fmt.Errorf("%w: the batch has %d, the log %d, the leader %d", ErrStaleLeaderEpoch, h.LeaderEpoch, latest, maxEpoch)
	}
	if err := l.writable(); err != nil {
		return err
	}
	return checkCRC(data, h)
}

// appendCopy appends one batch of the leader. The caller holds mu.
func (l *Log) appendCopy(b *Batch, nowMs int64) error {
	s, err := l.activeFor(&b.Header, nowMs)
	if err == nil && b.NextOffset()-s.base > maxRelative {
		s, err = l.rollTo(b.BaseOffset)
	}
	if err != nil {
		return err
	}
	if b.Control() {
		l.addFirstOffset(b, s)
	}
	return l.put(s, b, nowMs)
}

// addFirstOffset stores a transaction's first offset in its marker if the transaction began before the segment s (see
// marker.go). The leader does the same, but it may have skipped this marker, because its segment boundaries differ from
// ours.
func (l *Log) addFirstOffset(b *Batch, s *segment) {
	first := l.producers.openSince(b.ProducerID)
	e, err := parseMarker(&b.Header, b.bytes)
	if err != nil || e.first >= 0 || first < 0 || first >= s.base {
		return
	}
	h := e.header()
	h.BaseOffset, h.LeaderEpoch = b.BaseOffset, b.LeaderEpoch
	b.bytes = e.encode(&h, first, true, b.MaxTimestamp)
	b.Header = h
}

// FirstBatchOffset returns the base offset of the batch that holds the log start offset. It is lower than the log start
// offset if that is in the middle of a batch.
func (l *Log) FirstBatchOffset() int64 {
	start := l.start.Load()
	s, err := l.Slice(start, 0, math.MaxInt64, true)
	defer s.Release()
	if err != nil || s.n == 0 {
		return start
	}
	return min(start, s.first)
}

// Filler returns an empty batch that ends at the offset end. A follower receives it if compaction has removed all
// batches between the follower's position and the end of the log. Without it, the follower could never reach the log
// end offset.
func (l *Log) Filler(end int64) []byte {
	h := recordbatch.Header{
		BaseOffset: end - 1, LeaderEpoch: l.EpochAt(end - 1),
		BaseTimestamp: -1, MaxTimestamp: -1, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1,
	}
	b := make([]byte, recordbatch.HeaderSize)
	h.Seal(b)
	return b
}

// EpochEnd returns the log's highest leader epoch that is not above the given epoch, and the offset after the records
// of that epoch. If the log has no such epoch, it returns the given epoch and the offset at which the log's records
// begin.
func (l *Log) EpochEnd(epoch int32) (found int32, end int64) {
	end = l.end.Load() // loaded before the epochs: an append may begin a new one
	e := &l.epochs
	e.mu.RLock()
	defer e.mu.RUnlock()
	i := sort.Search(len(e.list), func(i int) bool { return e.list[i].epoch > epoch })
	if i < len(e.list) {
		end = e.list[i].start
	}
	if i == 0 {
		return epoch, end
	}
	return e.list[i-1].epoch, end
}
