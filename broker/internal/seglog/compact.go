// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A Compaction says which part of a log is compacted and when.
type Compaction struct {
	MinLag            time.Duration // min.compaction.lag.ms: younger records are not compacted; 0: no lag
	MaxLag            time.Duration // max.compaction.lag.ms: older records are overdue; 0: no limit
	TombstoneLifetime time.Duration // delete.retention.ms: how long a tombstone is kept after its first compaction
	Limit             int64         // the high watermark or [Log.Stable]: records from here on are not compacted
}

// Dirt describes how much of a log needs compaction.
type Dirt struct {
	Clean, Cleanable int64 // the bytes that are already compacted, and that can be compacted now
	Overdue          bool  // some cleanable records are older than MaxLag
}

// Ratio is the share of the log that is not compacted, from 0 to 1.
func (d Dirt) Ratio() float64 {
	if d.Cleanable == 0 {
		return 0
	}
	return float64(d.Cleanable) / float64(d.Clean+d.Cleanable)
}

// Dirt measures the uncompacted part of the log. It reads only batch headers.
func (l *Log) Dirt(c Compaction, now time.Time) (Dirt, error) {
	segs, cleaned := *l.segs.Load(), l.cleaned.Load()
	upTo, err := l.cleanableUpTo(segs, c, now)
	if err != nil {
		return Dirt{}, fmt.Errorf("dirt: %w", err)
	}
	var d Dirt
	for i, s := range segs[:len(segs)-1] {
		switch end := segs[i+1].base; {
		case end <= cleaned:
			d.Clean += s.size.Load()
		case end <= upTo:
			if d.Cleanable == 0 && c.MaxLag > 0 {
				d.Overdue, err = s.beganBefore(now.Add(-c.MaxLag))
			}
			d.Cleanable += s.size.Load()
		}
	}
	if err != nil && !errors.Is(err, errGone) {
		return d, fmt.Errorf("dirt: %w", err)
	}
	return d, nil
}

// cleanableUpTo returns the end offset of the last segment that may be compacted. It excludes the active segment,
// segments that are not yet known to be durable (above the recovery point), and open transactions.
func (l *Log) cleanableUpTo(segs []*segment, c Compaction, now time.Time) (int64, error) {
	upTo, limit := segs[0].base, min(c.Limit, l.recovery.Load())
	limit = l.transactions.earliest(limit) // the outcome of an open transaction is unknown
	for i, s := range segs[:len(segs)-1] {
		end := segs[i+1].base
		if end > limit {
			break
		}
		if c.MinLag > 0 && end > l.cleaned.Load() {
			old, err := s.olderThan(now.Add(-c.MinLag))
			if err != nil && !errors.Is(err, errGone) {
				return 0, err
			}
			if !old {
				break
			}
		}
		upTo = end
	}
	return upTo, nil
}

// beganBefore reports whether the segment's first batch is older than t.
func (s *segment) beganBefore(t time.Time) (bool, error) {
	if err := s.acquire(); err != nil {
		return false, err
	}
	defer s.release()
	h, _, err := newWalker(s, 0, s.base, s.size.Load(), recordbatch.HeaderSize).next()
	if errors.Is(err, io.EOF) {
		return false, nil
	}
	return err == nil && h.MaxTimestamp < t.UnixMilli(), err
}

// A Cleaner compacts logs: in all segments but the active one, it keeps only the latest record of each key. Records
// keep their offsets and order, and batches keep their producer and sequences. A Cleaner runs one compaction at a time
// and is not safe for concurrent use; reads and appends continue during a compaction.
type Cleaner struct {
	// MapBytes limits the size of the key map, which holds the latest offset of each key
	// (log.cleaner.dedupe.buffer.size). A log with more keys is compacted in several rounds. Default: 128 MiB.
	MapBytes int64
	// BytesPerSecond limits reads and writes together. Default: no limit.
	BytesPerSecond float64
	// LoadFactor is how full the key map may get. Default: 0.9.
	LoadFactor float64
	// WriteBytes is how much is written at a time. Default: 1 MiB.
	WriteBytes int

	keys      keyMap
	hasher    *keyHasher
	unpackers Unpackers
	throttle  throttle
	window    []byte    // read buffer for the source segment
	batch     []byte    // buffer for a re-encoded batch
	out       []byte    // write buffer for the new segment
	seen      []seenKey // keys of the current batch
	verdicts  []verdict // whether to keep each record of the current batch
}

type seenKey struct {
	key    keyHash
	offset int64
}

const (
	defaultMapBytes   = 128 << 20
	defaultLoadFactor = 0.9
	defaultWriteBytes = 1 << 20
)

// Compacted summarizes a compaction.
type Compacted struct {
	Rounds               int
	BytesRead            int64 // size of the segments that were rewritten
	BytesWritten         int64
	RecordsRead, Dropped int64
}

// Compact compacts l as far as p allows. A crash at any moment leaves each segment either unchanged or fully compacted.
// Errors: ctx's error, [ErrClosed] if the log is closed meanwhile, [*CorruptError] for a batch with a wrong CRC, and
// disk errors.
func (c *Cleaner) Compact(ctx context.Context, l *Log, p Compaction, now time.Time) (done Compacted, err error) {
	if !l.enter() {
		return done, fmt.Errorf("compact: %w", ErrClosed)
	}
	defer l.wg.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	l.wg.Go(func() { // so that Close need not wait for a long compaction
		select {
		case <-l.stop:
			cancel()
		case <-ctx.Done():
		}
	})
	c.hasher = newKeyHasher()
	defer func() { c.keys, c.hasher = keyMap{}, nil }()
	c.throttle = throttle{rate: c.BytesPerSecond}
	upTo, err := l.cleanableUpTo(*l.segs.Load(), p, now)
	if err == nil {
		err = l.halfSwapped()
	}
	if err != nil {
		return done, fmt.Errorf("compact: %w", err)
	}
	for l.cleaned.Load() < upTo {
		w := &rewrite{c: c, log: l, p: p, nowMs: now.UnixMilli(), done: &done}
		if err := w.round(ctx, upTo); err != nil {
			if ctx.Err() != nil && l.isClosing() {
				err = ErrClosed
			}
			return done, fmt.Errorf("compact: %w", err)
		}
		done.Rounds++
	}
	return done, nil
}

// enter registers a compaction with l.wg, so that Close waits until the caller calls l.wg.Done. It returns false if
// Close has already begun.
func (l *Log) enter() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closing {
		return false
	}
	l.wg.Add(1)
	return true
}

func (l *Log) isClosing() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closing
}

// A rewrite is one round of compaction: it fills the key map from the next uncompacted part of the log, and rewrites
// all segments up to the end of that part.
type rewrite struct {
	c     *Cleaner
	log   *Log
	p     Compaction
	nowMs int64
	end   int64           // the key map covers the offsets below this
	last  map[int64]int64 // by producer: the last offset of its last batch
	done  *Compacted

	aborted []Aborted      // aborted transactions that may have records in the log
	copied  abortTracker   // follows the aborted transactions while [rewrite.copy] walks the log
	left    map[int64]bool // by producer: whether a batch of its current transaction was kept

	fresh *segment // the segment being written
	at    int64    // bytes written to its file
}

func (w *rewrite) round(ctx context.Context, upTo int64) error {
	l := w.log
	segs := *l.segs.Load()
	from := max(l.cleaned.Load(), l.start.Load(), segs[0].base)
	if from < upTo {
		var err error
		if w.aborted, err = l.Aborted(segs[0].base, upTo); err == nil {
			err = w.buildKeyMap(ctx, segs, from, upTo)
		}
		if err != nil {
			return err
		}
		w.copied, w.left = abortTracker{aborted: w.aborted}, make(map[int64]bool)
	} else {
		w.end = upTo // the whole range was deleted meanwhile
	}
	w.last = l.lastOffsets()
	for len(segs) > 1 && segs[0].base < w.end && from < upTo {
		n := l.groupSize(segs, w.end)
		err := w.rewriteGroup(ctx, segs[:n], segs[n].base)
		if err != nil && !errors.Is(err, errGone) { // deleted segments need no compaction
			return err
		}
		segs = segs[n:]
	}
	l.meta.Lock()
	defer l.meta.Unlock()
	return l.writeCleaned(w.end, max(l.sparse.Load(), w.end))
}

// groupSize returns how many leading segments can be merged into one, which is at least 1. It counts only segments that
// begin before the offset end, and never the active segment, which is the last in segs.
func (l *Log) groupSize(segs []*segment, end int64) int {
	t := l.Tuning()
	size, n := segs[0].size.Load(), 1
	for ; n < len(segs)-1; n++ {
		size += segs[n].size.Load()
		entries := size / int64(t.IndexIntervalBytes)
		if size > t.SegmentBytes || segs[n+1].base-segs[0].base > maxRelative || entries*timeEntrySize > int64(t.MaxIndexBytes) ||
			segs[n].base >= end {
			break
		}
	}
	return n
}

// lastOffsets returns the last offset of each known producer's last batch.
func (l *Log) lastOffsets() map[int64]int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := make(map[int64]int64, len(l.producers.byID))
	for id, p := range l.producers.byID {
		if n := len(p.batches); n > 0 {
			last[id] = p.batches[n-1].lastOffset
		}
	}
	return last
}

func (c *Cleaner) mapBytes() int64 {
	if c.MapBytes <= 0 {
		return defaultMapBytes
	}
	return c.MapBytes
}

// eachBatch calls fn for the batches of s, starting with the batch that holds the offset from, until fn returns false.
// It checks the CRC of each batch. If the key map shows that all records of a batch are superseded, the batch is not
// read, and fn gets its header and nil bytes.
func (w *rewrite) eachBatch(ctx context.Context, s *segment, from int64, fn func(*recordbatch.Header, []byte) (bool, error)) error {
	if err := s.acquire(); err != nil {
		return err
	}
	defer s.release()
	walk := newWalker(s, 0, s.base, s.size.Load(), scanWindow)
	walk.window = w.c.window[:0]
	defer func() { w.c.window = walk.window }()
	var h recordbatch.Header // declared once, because passing it to fn moves it to the heap
	for {
		next, pos, err := walk.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if h = next; h.LastOffset() < from {
			continue
		}
		if err := w.c.throttle.wait(ctx, h.Length); err != nil {
			return err
		}
		var b []byte
		if !w.c.keys.allReplaced(&h) {
			if b, err = walk.batch(&h, pos); err != nil {
				return err
			}
		}
		if more, err := fn(&h, b); err != nil || !more {
			return err
		}
	}
}

// A throttle limits I/O to a rate.
type throttle struct {
	rate  float64 // bytes per second; 0: no limit
	ahead float64 // bytes admitted in excess of the rate
	since time.Time
}

// wait accounts for n bytes, and sleeps if the rate is exceeded.
func (p *throttle) wait(ctx context.Context, n int) error {
	if p.rate <= 0 {
		return ctx.Err()
	}
	now := time.Now()
	if !p.since.IsZero() {
		p.ahead = math.Max(0, p.ahead-now.Sub(p.since).Seconds()*p.rate)
	}
	p.since, p.ahead = now, p.ahead+float64(n)
	const slack = 0.1 // in seconds; shorter sleeps are postponed until they add up
	if p.ahead < slack*p.rate {
		return ctx.Err()
	}
	_ = backoff.Sleep(ctx, time.Duration(p.ahead/p.rate*float64(time.Second)))
	return ctx.Err()
}
