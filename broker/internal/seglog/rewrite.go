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

// rewriteGroup writes the segments of old, which end before end, anew into one.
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

// copy writes what is to stay of s.
func (w *rewrite) copy(ctx context.Context, s *segment) error {
	w.done.BytesRead += s.size.Load()
	return w.eachBatch(ctx, s, 0, func(h *recordbatch.Header, b []byte) (bool, error) {
		kept, err := w.filter(h, b)
		if err != nil || kept == nil {
			return err == nil, err
		}
		if err := w.c.pace.wait(ctx, len(kept)); err != nil {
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

// flush writes what is collected to the file.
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

// filter returns what is to stay of a batch: b itself, another batch, or nil.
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

// filterMarker lets the marker of a transaction stay as long as something else of it does, and then as long as a
// tombstone: who reads the log meanwhile may have begun with the records.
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

// filterRecords is filter for a batch of records. Those of an aborted transaction go.
func (w *rewrite) filterRecords(h *recordbatch.Header, b []byte, aborted bool) ([]byte, error) {
	f, err := w.judge(h, b, aborted)
	if err != nil { // as in learnBatch
		return b, nil //nolint:nilerr // told there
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
	out, err := w.repack(h, b, horizon, w.c.fates)
	if errors.Is(err, ErrTooLarge) { // it can't be told anew: it stays as it is
		return b, nil
	}
	return out, err
}

// filtered counts the records of a batch.
type filtered struct {
	n, kept    int64
	tombstones bool // among those that were compacted and are kept
}

// A fate says what becomes of a record.
type fate uint8

const (
	dropped        fate = iota
	unreached           // it stays, because the map does not reach it
	keyedValue          // it stays if it is the latest of its key
	keyedTombstone      // likewise
)

// fateOf returns a record's fate as far as it follows without the map. Records without a key, from before the topic
// was compacted, go, as do tombstones whose time is over.
func (w *rewrite) fateOf(h *recordbatch.Header, r *Record, aborted bool) fate {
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

// judge sets the cleaner's fates to those of a batch's records, and counts them. b is nil if all are replaced.
func (w *rewrite) judge(h *recordbatch.Header, b []byte, aborted bool) (filtered, error) {
	if b == nil {
		return filtered{n: int64(h.Records)}, nil
	}
	c := w.c
	_, first := c.keys.replaced(h.BaseOffset)
	_, last := c.keys.replaced(h.LastOffset())
	marked := first && last
	c.fates, c.seen = c.fates[:0], c.seen[:0]
	err := c.unpackers.EachRecord(b, func(r Record) error {
		fate := w.fateOf(h, &r, aborted)
		if replaced, _ := c.keys.replaced(r.Offset); replaced {
			fate = dropped
		} else if fate >= keyedValue && !marked {
			c.seen = append(c.seen, seenKey{c.hasher.of(r.Key), r.Offset})
		}
		c.fates = append(c.fates, fate)
		return nil
	})
	if err != nil {
		return filtered{}, err
	}
	f, next := filtered{n: int64(len(c.fates))}, 0
	for i := range c.fates {
		if c.fates[i] >= keyedValue && !marked {
			if k := c.seen[next]; k.offset < c.keys.latest(k.key) {
				c.fates[i] = dropped
			}
			next++
		}
		if c.fates[i] != dropped {
			f.kept++
		}
		f.tombstones = f.tombstones || c.fates[i] == keyedTombstone
	}
	return f, nil
}

// repack writes the records of b that stay, all if fates is nil, as a batch with the same offsets,
// producer, sequences and codec. With horizon, its base timestamp tells from then on
// when its tombstones may go, as in Kafka: timestamps of records count from that.
func (w *rewrite) repack(h *recordbatch.Header, b []byte, horizon bool, fates []fate) ([]byte, error) {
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
		if i++; fates != nil && fates[i] == dropped {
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

// emptyBatch is what stays of the last batch of a producer when none of its
// records does: where its sequences are would else be forgotten with it. It has no
// timestamp, since there is no record of that time.
func emptyBatch(h *recordbatch.Header) []byte {
	nh := *h
	nh.Attributes &^= recordbatch.AttrCodec | recordbatch.AttrDeleteHorizon
	nh.BaseTimestamp, nh.MaxTimestamp, nh.Records = -1, -1, 0
	b := make([]byte, recordbatch.HeaderSize)
	nh.Seal(b)
	return b
}
