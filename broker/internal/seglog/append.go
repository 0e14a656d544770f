// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/debug/failpoint"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// Appended describes where a batch was written.
type Appended struct {
	BaseOffset, LastOffset int64 // the batch's offsets; for a duplicate, the offsets of the original
	LogStartOffset         int64
	MaxTimestamp           int64 // the batch's highest timestamp, in ms
	LogAppendTime          int64 // ms; -1 if batches keep their create time
	Duplicate              bool  // the batch was in the log already, nothing was written

	Ticket uint32 // set with ErrUnverified; see [Batch]
}

// Append validates a batch as a client sent it, and appends it as [Log.AppendBatch] does. Errors: those of
// [ValidateBatch] and of AppendBatch.
func (l *Log) Append(batch []byte, epoch int32, now time.Time) (Appended, error) {
	b, err := ValidateBatch(batch, l.cfg.MaxBatchBytes)
	if err != nil {
		return Appended{}, fmt.Errorf("append: %w", err)
	}
	return l.AppendBatch(&b, epoch, now)
}

// AppendBatch appends a batch. It writes the base offset and the leader epoch into the batch's bytes, which leaves the
// CRC valid. The argument now is wall-clock time. AppendBatch does not wait for the disk: see [FlushPolicy]. On an
// error the log is unchanged.
//
// Errors: [ErrTooLarge], sequence check errors, [ErrStaleLeaderEpoch], [ErrLogFailed], [ErrClosed], and disk errors.
// After a full disk or a short write the torn bytes are truncated, and the next append may succeed.
func (l *Log) AppendBatch(b *Batch, epoch int32, now time.Time) (Appended, error) {
	if b.Length > l.cfg.MaxBatchBytes {
		return Appended{}, fmt.Errorf("append: %w", tooLarge(&b.Header, l.cfg.MaxBatchBytes))
	}
	stamped := l.Tuning().LogAppendTime
	if stamped {
		stamp(b.bytes, &b.Header, now.UnixMilli())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	a, err := l.append(b, nil, epoch, now)
	if stamped {
		a.LogAppendTime = a.MaxTimestamp
	}
	if err != nil {
		return Appended{Ticket: a.Ticket}, fmt.Errorf("append: %w", err)
	}
	return a, nil
}

// append checks a batch and writes it to s, or to the segment that activeFor picks if s is nil. The caller holds mu.
func (l *Log) append(b *Batch, s *segment, epoch int32, now time.Time) (Appended, error) {
	if err := l.writable(); err != nil {
		return Appended{}, err
	}
	h, nowMs := &b.Header, now.UnixMilli()
	l.producers.sweep(nowMs, l.Tuning().ProducerExpiry.Milliseconds())
	a := Appended{LogStartOffset: l.start.Load(), MaxTimestamp: h.MaxTimestamp, LogAppendTime: -1}
	original, err := l.producers.check(b)
	if errors.Is(err, ErrUnverified) {
		a.Ticket = l.producers.ticket(h.ProducerID)
	}
	if err != nil {
		return a, err
	}
	if original != nil {
		return l.duplicate(h, original), nil
	}
	if latest := l.epochs.latest(); epoch < latest {
		return a, fmt.Errorf("%w: %d, the log has %d", ErrStaleLeaderEpoch, epoch, latest)
	}
	if s == nil {
		if s, err = l.activeFor(h, nowMs); err != nil {
			return a, err
		}
	}
	h.BaseOffset, h.LeaderEpoch = l.end.Load(), epoch
	a.BaseOffset, a.LastOffset = h.BaseOffset, h.LastOffset()
	if err := l.put(s, b, nowMs); err != nil {
		return a, err
	}
	l.flushLater()
	return a, nil
}

// put writes a batch to the active segment. The batch's offset and leader epoch are already set. The caller holds mu.
func (l *Log) put(s *segment, b *Batch, nowMs int64) error {
	h := &b.Header
	if err := l.write(s, b.bytes, h); err != nil {
		return err
	}
	if s.firstSeen == 0 {
		s.firstSeen = nowMs
	}
	l.trackProducer(s, b, nowMs)
	l.epochs.assign(h.LeaderEpoch, h.BaseOffset)
	l.end.Store(h.NextOffset())
	return nil
}

// writable returns the error that prevents appends, or nil. The caller holds mu.
func (l *Log) writable() error {
	if l.closing {
		return ErrClosed
	}
	return l.failed()
}

// trackProducer updates the producer and transaction state for a batch that was just written.
func (l *Log) trackProducer(s *segment, b *Batch, nowMs int64) {
	h := &b.Header
	before := l.appended.Add(int64(h.Length)) - int64(h.Length)
	if !h.Control() {
		if l.producers.update(h, nowMs) {
			l.transactions.begin(span{producer: h.ProducerID, first: h.BaseOffset, marker: -1, before: before})
		}
		return
	}
	if e, err := parseMarker(h, b.bytes); err == nil {
		e.first = l.producers.openSince(h.ProducerID)
		s.end(&e, h.BaseOffset)
		l.producers.end(&e.Marker, nowMs)
		l.transactions.end(h.ProducerID, h.BaseOffset)
	}
}

// duplicate returns the position of the original of a resent batch.
func (l *Log) duplicate(h *recordbatch.Header, original *batchEntry) Appended {
	return Appended{
		BaseOffset: original.lastOffset - int64(h.LastOffsetDelta), LastOffset: original.lastOffset,
		LogStartOffset: l.start.Load(), MaxTimestamp: original.maxTimestamp, LogAppendTime: -1, Duplicate: true,
	}
}

// Refuse must be called whenever the broker rejects a client's batch. The log then rejects the producer's later batches
// as out of order, until the producer resends this one.
//
// The log may already hold the batch, if an earlier attempt was accepted before the topic's rules changed. Refuse then
// returns the batch's position and true, and the client must get that result in place of the error.
func (l *Log) Refuse(batch []byte, now time.Time) (Appended, bool) {
	h, err := ParseHeader(batch)
	if err != nil || h.ProducerID < 0 || h.Length != len(batch) || checkCRC(batch, &h) != nil {
		return Appended{}, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closing || l.failed() != nil {
		return Appended{}, false
	}
	if original, err := l.producers.checkSequence(&h); err == nil && original != nil {
		return l.duplicate(&h, original), true
	}
	l.producers.reject(&h, now.UnixMilli())
	return Appended{}, false
}

// write writes the batch at the end of s, and makes its bytes visible to readers.
func (l *Log) write(s *segment, batch []byte, h *recordbatch.Header) error {
	h.PutPosition(batch)
	size := s.size.Load()
	if err := s.acquire(); err != nil {
		return err
	}
	defer s.release()
	s.reserve(size + int64(len(batch)))
	n, err := s.file().WriteAt(batch, size)
	if err == nil && n < len(batch) {
		err = io.ErrShortWrite
	}
	if err != nil {
		// The truncation must be durable before the next write. Otherwise a crash could leave the new batch followed by
		// a remnant of the failed write, which recovery could mistake for data.
		cut := s.file().Truncate(size)
		if cut == nil {
			cut = s.file().Sync()
		}
		if cut != nil {
			return errors.Join(err, l.fail(cut))
		}
		return err
	}
	failpoint.Hit(failpoint.AfterAppend)
	s.add(h, size)
	s.remember(h, batch, size)
	s.size.Store(size + int64(len(batch)))
	return nil
}

// activeFor returns the segment that the batch goes to, a new one if the active
// one is full or old.
func (l *Log) activeFor(h *recordbatch.Header, nowMs int64) (*segment, error) {
	s, end := l.active(), l.end.Load()
	size, tuning := s.size.Load(), l.Tuning()
	switch {
	case size == 0:
		return s, nil
	case size+int64(h.Length) > tuning.SegmentBytes:
	case s.firstSeen != 0 && nowMs-s.firstSeen >= tuning.SegmentAge.Milliseconds():
	case s.indexBytes() >= tuning.MaxIndexBytes:
	case end+int64(h.LastOffsetDelta)+1-s.base > maxRelative:
	default:
		return s, nil
	}
	return l.roll()
}

// active returns the last segment.
func (l *Log) active() *segment {
	segs := *l.segs.Load()
	return segs[len(segs)-1]
}

// roll ends (seals) the active segment and returns a new active one. The caller holds mu, and has checked that
// l.closing is not set.
func (l *Log) roll() (*segment, error) { return l.rollTo(l.end.Load()) }

// rollTo is like roll, but the new segment begins at the offset base, which is at least the log end offset.
func (l *Log) rollTo(base int64) (*segment, error) {
	s, end := l.active(), l.end.Load()
	next, err := l.createSegment(base)
	if err != nil {
		return nil, fmt.Errorf("roll at offset %d: %w", end, err)
	}
	failpoint.Hit(failpoint.SegmentRoll)
	l.publish(append(slices.Clone(*l.segs.Load()), next))
	snapshot := l.producers.encode(end)
	l.wg.Go(func() { l.finalizeSegment(s, end, snapshot) })
	return next, nil
}

// createSegment creates an empty segment. Its directory entry is durable after the next sync.
func (l *Log) createSegment(base int64) (*segment, error) {
	s := l.newSegment(base, fileName(l.cfg.Dir, base, logSuffix))
	if err := s.handle.create(); err != nil {
		if rerr := removeFiles(l.cfg.FS, l.cfg.Dir, base); rerr != nil {
			return nil, errors.Join(err, l.fail(rerr))
		}
		return nil, err
	}
	s.idx = &indexes{lead: base - l.transactions.earliest(base)}
	l.flush.newFile()
	return s, nil
}

// finalizeSegment syncs a segment that was just sealed, and writes its indexes and a snapshot of the producer state at
// its end. It then advances the recovery point, the offset below which recovery trusts the log. It runs concurrently
// with appends.
func (l *Log) finalizeSegment(s *segment, end int64, snapshot []byte) {
	s.unreserve()
	err := l.Flush(context.Background(), end)
	if err == nil {
		err = s.writeIndex(true)
	}
	if err == nil {
		l.meta.Lock()
		defer l.meta.Unlock()
		if err = l.writeSnapshot(end, snapshot); err == nil {
			err = l.writeCheckpoint(l.start.Load(), end)
		}
		if err == nil {
			l.covered.Store(max(end, l.covered.Load()))
		}
	}
	if err != nil { // the next roll or Close retries; until then recovery has more to read
		l.cfg.Logger.Warn("finalize a closed segment", "file", s.path, "cause", err)
		return
	}
	l.pruneSnapshots()
}

// writeSnapshot writes a snapshot of the producer state as of offset. The caller holds l.meta, and must sync the
// directory afterwards.
func (l *Log) writeSnapshot(offset int64, snapshot []byte) error {
	return replaceFile(l.cfg.FS, fileName(l.cfg.Dir, offset, snapshotSuffix), snapshot, failpoint.SnapshotRename)
}

// pruneSnapshots removes old producer snapshots. Of the snapshots up to the recovery point it keeps the newest two, so
// that there is a fallback if the newest is unreadable. The caller holds l.meta.
func (l *Log) pruneSnapshots() {
	files, err := l.listFiles()
	if err != nil {
		return // superfluous snapshots do no harm
	}
	usable := slices.DeleteFunc(files.snapshots, func(at int64) bool { return at > l.recovery.Load() })
	for i := range len(usable) - 2 {
		err := l.cfg.FS.Remove(fileName(l.cfg.Dir, usable[i], snapshotSuffix))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			l.cfg.Logger.Warn("remove old snapshot", "dir", l.cfg.Dir, "offset", usable[i], "cause", err)
		}
	}
}

// dirFiles lists the contents of a log's directory, each list sorted by offset.
type dirFiles struct {
	segments, snapshots []int64
	moved               []int64 // log start offsets from the names of checkpoint files (see checkpoint.go)
	swaps               []swap
	strays              []string // unfinished or deleted files, and indexes without their log file
}

func (l *Log) listFiles() (dirFiles, error) {
	var d dirFiles
	entries, err := l.cfg.FS.ReadDir(l.cfg.Dir)
	if err != nil {
		return d, err
	}
	for _, e := range entries { // sorted by name, so by offset
		if base, ok := parseName(e.Name(), logSuffix); ok {
			d.segments = append(d.segments, base)
		} else if at, ok := parseName(e.Name(), snapshotSuffix); ok {
			d.snapshots = append(d.snapshots, at)
		} else if at, ok := parseName(e.Name(), startSuffix); ok {
			d.moved = append(d.moved, at)
		} else if w, ok := parseSwap(e.Name()); ok {
			d.swaps = append(d.swaps, w)
		}
	}
	for _, e := range entries {
		base, ok := parseName(e.Name(), indexSuffix)
		if !ok {
			base, ok = parseName(e.Name(), timeSuffix)
		}
		ext := filepath.Ext(e.Name())
		if ok && !slices.Contains(d.segments, base) || ext == tempSuffix || ext == cleanedSuffix || ext == deletedSuffix {
			d.strays = append(d.strays, e.Name())
		}
	}
	return d, nil
}
