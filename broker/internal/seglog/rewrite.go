// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// This file writes the compacted segments of one round of compaction. The key map holds the latest offset of each key
// in the range that the round covers (the mapped range).

// rewriteGroup compacts the segments in old into one new segment. The argument end is the offset after these segments.
func (w *rewrite) rewriteGroup(ctx context.Context, old []*segment, end int64) (err error) {
	l := w.log
	base := old[0].base
	w.fresh, w.at, w.c.out = l.newSegment(base, fileName(l.cfg.Dir, base, logSuffix)+cleanedSuffix), 0, w.c.out[:0]
	fresh := w.fresh
	if err := fresh.handle.create(); err != nil {
		return err
	}
	defer func() {
		if err == nil {
			return
		}
		fresh.drop()
		if rerr := l.cfg.FS.Remove(fresh.path + cleanedSuffix); rerr != nil && !errors.Is(rerr, fs.ErrNotExist) {
			err = errors.Join(err, rerr)
		}
	}()
	if err := fresh.acquire(); err != nil {
		return err
	}
	defer fresh.release()
	open, err := old[0].openAt()
	if err != nil {
		return err
	}
	fresh.idx = &indexes{lead: base - open}
	for _, s := range old {
		if err := w.copy(ctx, s); err != nil {
			return err
		}
	}
	if err := w.flush(); err != nil {
		return err
	}
	if err := fresh.file().Sync(); err != nil {
		return err
	}
	fresh.synced.Store(w.at)
	return l.swapIn(fresh, old, end)
}

// copy writes the surviving batches of s to the new segment.
func (w *rewrite) copy(ctx context.Context, s *segment) error {
	w.done.BytesRead += s.size.Load()
	return w.eachBatch(ctx, s, 0, func(h *recordbatch.Header, b []byte) (bool, error) {
		kept, err := w.filter(h, b)
		if err != nil || kept == nil {
			return err == nil, err
		}
		if err := w.c.throttle.wait(ctx, len(kept)); err != nil {
			return false, err
		}
		nh, err := ParseHeader(kept)
		if err != nil {
			return false, err
		}
		pos := w.at + int64(len(w.c.out))
		if pos > maxRelative {
			return false, fmt.Errorf("compacted segment at %d is longer than what was compacted", w.fresh.base)
		}
		w.fresh.add(&nh, pos)
		if nh.Control() {
			if e, err := parseMarker(&nh, kept); err == nil {
				w.fresh.end(&e, nh.BaseOffset)
			}
		}
		w.c.out = append(w.c.out, kept...)
		w.done.BytesWritten += int64(len(kept))
		if len(w.c.out) >= cmp.Or(w.c.WriteBytes, defaultWriteBytes) {
			err = w.flush()
		}
		return err == nil, err
	})
}

// flush writes the buffered batches to the file.
func (w *rewrite) flush() error {
	n, err := w.fresh.file().WriteAt(w.c.out, w.at)
	if err == nil && n < len(w.c.out) {
		err = io.ErrShortWrite
	}
	if err != nil {
		return err
	}
	w.at += int64(n)
	w.fresh.size.Store(w.at)
	w.c.out = w.c.out[:0]
	return nil
}

// filter returns the compacted form of a batch: b itself, a new batch, or nil if it is dropped.
func (w *rewrite) filter(h *recordbatch.Header, b []byte) ([]byte, error) {
	if h.Control() {
		return w.filterMarker(h, b)
	}
	kept, err := w.filterRecords(h, b, w.copied.isAborted(h))
	if h.Transactional() && kept != nil {
		w.left[h.ProducerID] = true
	}
	return kept, err
}

// filterMarker is [rewrite.filter] for a transaction marker. It keeps the marker while any batch of the transaction
// remains, and after that for the tombstone lifetime. The delay is for a consumer that has read the records before they
// were removed, and still needs the marker.
func (w *rewrite) filterMarker(h *recordbatch.Header, b []byte) ([]byte, error) {
	left := w.left[h.ProducerID]
	delete(w.left, h.ProducerID)
	switch {
	case left || h.BaseOffset >= w.end || h.HasDeleteHorizon() && w.nowMs < h.BaseTimestamp:
		return b, nil
	case h.HasDeleteHorizon():
		return nil, nil
	}
	return w.repack(h, b, true, nil)
}

// filterRecords is [rewrite.filter] for a data batch. Records of an aborted transaction are dropped.
func (w *rewrite) filterRecords(h *recordbatch.Header, b []byte, aborted bool) ([]byte, error) {
	f, err := w.classify(h, b, aborted)
	if err != nil { // an undecodable batch is kept, as in mapBatch
		return b, nil //nolint:nilerr // mapBatch has logged it
	}
	w.done.RecordsRead += f.n
	w.done.Dropped += f.n - f.kept
	horizon := f.tombstones && !h.HasDeleteHorizon()
	switch {
	case f.kept == 0 && h.ProducerID >= 0 && w.last[h.ProducerID] == h.LastOffset():
		return emptyBatch(h), nil
	case f.kept == 0:
		return nil, nil
	case f.kept == f.n && !horizon:
		return b, nil
	}
	out, err := w.repack(h, b, horizon, w.c.verdicts)
	if errors.Is(err, ErrTooLarge) { // the batch cannot be re-encoded, so it is kept unchanged
		return b, nil
	}
	return out, err
}

// filtered counts the records of a batch.
type filtered struct {
	n, kept    int64
	tombstones bool // some kept record in the mapped range is a tombstone
}

// A verdict says whether compaction keeps a record.
type verdict uint8

const (
	dropped        verdict = iota
	unreached              // kept, because it is beyond the mapped range
	keyedValue             // kept if it is the latest of its key
	keyedTombstone         // likewise
)

// initialVerdict classifies a record without consulting the key map. It drops expired tombstones. It also drops records
// without a key, which can only date from before the topic became a compacted topic.
func (w *rewrite) initialVerdict(h *recordbatch.Header, r *Record, aborted bool) verdict {
	switch {
	case r.Offset >= w.end:
		return unreached
	case aborted || r.Key == nil || mutant.On(mutant.CompactionDropsNewest):
		return dropped
	case r.Value != nil:
		return keyedValue
	case h.HasDeleteHorizon() && w.nowMs >= h.BaseTimestamp:
		return dropped
	default:
		return keyedTombstone
	}
}

// classify fills the cleaner's verdicts for a batch's records, and counts them. b is nil if all records are superseded.
func (w *rewrite) classify(h *recordbatch.Header, b []byte, aborted bool) (filtered, error) {
	if b == nil {
		return filtered{n: int64(h.Records)}, nil
	}
	c := w.c
	_, first := c.keys.replaced(h.BaseOffset)
	_, last := c.keys.replaced(h.LastOffset())
	marked := first && last
	c.verdicts, c.seen = c.verdicts[:0], c.seen[:0]
	err := c.unpackers.EachRecord(b, func(r Record) error {
		v := w.initialVerdict(h, &r, aborted)
		if replaced, _ := c.keys.replaced(r.Offset); replaced {
			v = dropped
		} else if v >= keyedValue && !marked {
			c.seen = append(c.seen, seenKey{c.hasher.of(r.Key), r.Offset})
		}
		c.verdicts = append(c.verdicts, v)
		return nil
	})
	if err != nil {
		return filtered{}, err
	}
	f, next := filtered{n: int64(len(c.verdicts))}, 0
	for i := range c.verdicts {
		if c.verdicts[i] >= keyedValue && !marked {
			if k := c.seen[next]; k.offset < c.keys.latest(k.key) {
				c.verdicts[i] = dropped
			}
			next++
		}
		if c.verdicts[i] != dropped {
			f.kept++
		}
		f.tombstones = f.tombstones || c.verdicts[i] == keyedTombstone
	}
	return f, nil
}

// repack encodes the surviving records of b, or all records if verdicts is nil, as a batch with the same offsets,
// producer, sequences and codec. If horizon is set, the base timestamp becomes Kafka's delete horizon, the time at
// which the batch's tombstones may be removed. Record timestamps are then relative to that time.
func (w *rewrite) repack(h *recordbatch.Header, b []byte, horizon bool, verdicts []verdict) ([]byte, error) {
	nh := *h
	if horizon {
		nh.Attributes |= recordbatch.AttrDeleteHorizon
		nh.BaseTimestamp = w.nowMs + w.p.TombstoneLifetime.Milliseconds()
	}
	p, err := Packing{Codec: h.Codec(), Level: h.Codec().DefaultLevel()}.begin(nh, w.c.batch, max(w.log.cfg.MaxBatchBytes, 2*h.Length))
	if err != nil {
		return nil, err
	}
	i := -1
	err = w.c.unpackers.EachRecord(b, func(r Record) error {
		if i++; verdicts != nil && verdicts[i] == dropped {
			return nil
		}
		return p.add(&r)
	})
	if err != nil {
		return nil, err
	}
	out, err := p.finish()
	w.c.batch = out.bytes
	return out.bytes, err
}

// emptyBatch returns the header-only form of a producer's last batch after all its records were removed. The empty
// batch preserves the producer's sequences. It has no timestamp, because it has no records.
func emptyBatch(h *recordbatch.Header) []byte {
	nh := *h
	nh.Attributes &^= recordbatch.AttrCodec | recordbatch.AttrDeleteHorizon
	nh.BaseTimestamp, nh.MaxTimestamp, nh.Records = -1, -1, 0
	b := make([]byte, recordbatch.HeaderSize)
	nh.Seal(b)
	return b
}
