// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// maxRelative is how far an offset may lie from the base of its segment: the
// indexes have 32 bits for it.
const maxRelative = math.MaxInt32

// A Log is one partition's log. All methods are safe for concurrent use. One append runs at a time; reads run
// concurrently with it and with each other, without the log's lock.
//
// Lock order: meta, mu, a segment's locks, handle.mu, Handles.mu. The locks not listed here are innermost: their holder
// takes no further lock.
type Log struct {
	cfg   Config
	tuned atomic.Pointer[Tuning] // the settings from [Log.Tune], which override cfg; nil if there are none

	mu        sync.Mutex // held by the goroutine that appends, during its write
	producers producers  // guarded by mu
	closing   bool       // guarded by mu: no new append or roll may begin
	flushSoon bool       // guarded by mu: a FlushInterval sync is scheduled

	segs   atomic.Pointer[[]*segment] // sorted by base offset, never empty while open; copy-on-write under mu
	start  atomic.Int64               // log start offset
	end    atomic.Int64               // log end offset; advanced only after the batch's bytes are readable
	epochs epochs
	loaded indexCache

	watch      damageWatch
	mayBeShort bool // never changes after Open

	transactions transactions
	appended     atomic.Int64 // bytes appended since the log was opened

	flush   flusher
	failure atomic.Pointer[error] // why appends are permanently rejected
	closed  atomic.Bool           // reads are rejected

	meta      sync.Mutex    // serializes writes of metadata files, and the removal and swap of segments
	recovery  atomic.Int64  // the recovery point: offsets below are known to be durable; written under meta
	cleaned   atomic.Int64  // offsets below are compacted; written under meta
	sparse    atomic.Int64  // offset gaps may exist only below this; written under meta
	covered   atomic.Int64  // offset of the newest durable snapshot of producer state; written under meta
	moved     []int64       // guarded by meta: offsets in the names of checkpoints (checkpoint.go), ascending
	retired   []retiredFile // guarded by meta: files awaiting delayed removal
	unswapped error         // guarded by meta: why a compacted segment was only partly swapped in

	wg        sync.WaitGroup // finalizeSegment, flushLater, compactions
	stop      chan struct{}  // closed when the log begins to close
	closeOnce sync.Once
	closeErr  error
}

// LogStartOffset is the first offset that can be read.
func (l *Log) LogStartOffset() int64 { return l.start.Load() }

// LogEndOffset is the offset that the next record gets.
func (l *Log) LogEndOffset() int64 { return l.end.Load() }

// Size is the number of bytes in the log's segments, without indexes.
func (l *Log) Size() int64 {
	var n int64
	for _, s := range *l.segs.Load() {
		n += s.size.Load()
	}
	return n
}

// AppendedBytes is how many bytes were appended since the log was opened.
func (l *Log) AppendedBytes() int64 { return l.appended.Load() }

// ActiveSize is the number of bytes in the active segment, which is never
// compacted.
func (l *Log) ActiveSize() int64 { return l.active().size.Load() }

// LatestEpoch is the leader epoch of the last batch, -1 if there was none.
func (l *Log) LatestEpoch() int32 { return l.epochs.latest() }

// EndOffsetForEpoch implements OffsetForLeaderEpoch (KIP-320). It returns the log's largest epoch that is not above the
// given one, and the offset after the last record of that epoch. Both are -1 if the given epoch is newer than all in
// the log. If it is older than all, the results are the given epoch and the log's first offset.
func (l *Log) EndOffsetForEpoch(epoch int32) (foundEpoch int32, endOffset int64) {
	return l.epochs.endOffset(epoch, l.end.Load())
}

// DeleteRecords durably advances the log start offset to upTo, and removes the segments below it. It returns the log
// start offset, which never decreases. The records below upTo are synced first. Errors: [ErrOffsetOutOfRange] above the
// log end offset, [ErrClosed], and those of [Log.Flush].
func (l *Log) DeleteRecords(upTo int64) (logStartOffset int64, err error) {
	l.meta.Lock()
	defer l.meta.Unlock()
	start := l.start.Load()
	switch {
	case l.closed.Load():
		return start, fmt.Errorf("delete records: %w", ErrClosed)
	case upTo > l.end.Load():
		return start, fmt.Errorf("delete records up to %d: %w: log ends at %d", upTo, ErrOffsetOutOfRange, l.end.Load())
	case upTo <= start:
		return start, nil
	}
	// Sync the records first, because recovery rebuilds the producers' sequences from them. If a crash lost a batch
	// below the new log start offset, the producer's retry would not be recognized as a duplicate.
	if err := l.Flush(context.Background(), upTo); err != nil {
		return start, fmt.Errorf("delete records up to %d: %w", upTo, err)
	}
	if err := l.moveStart(upTo); err != nil {
		return start, fmt.Errorf("delete records up to %d: %w", upTo, err)
	}
	return upTo, nil
}

// moveStart durably sets the log start offset to upTo, and then removes the segments below it. The caller holds meta.
//
// On a full disk, moveStart stores the offset by renaming the checkpoint file, and removes segments without the usual
// delay. Segments that the last snapshot of the producer state does not cover stay until a new snapshot fits on the
// disk.
func (l *Log) moveStart(upTo int64) error {
	delay := l.Tuning().FileDeleteDelay
	covered, err := l.keepProducers(upTo)
	if err == nil {
		l.epochs.deleteBefore(upTo)
		err = l.writeCheckpoint(upTo, covered)
	}
	switch {
	case err == nil:
		l.covered.Store(max(covered, l.covered.Load()))
	case vfs.IsFull(err) && l.failed() == nil:
		l.cfg.Logger.Warn("the disk is full: the files of deleted records are removed immediately", "dir", l.cfg.Dir, "log_start_offset", upTo, "cause", err)
		if err := l.renameCheckpoint(upTo); err != nil {
			return err
		}
		delay = 0
		err = l.sweep(time.Time{})
	}
	if err != nil {
		return err
	}
	l.start.Store(upTo)
	l.discard(l.dropBelow(upTo), delay)
	return nil
}

// keepProducers saves the producer state of the segments below upTo before they are deleted, so that recovery can still
// recognize a resent batch. It writes a snapshot if the last one is too old, and returns the offset of the newest
// snapshot. The caller holds l.meta. It must advance the recovery point to the returned offset, or else recovery
// ignores the snapshot.
func (l *Log) keepProducers(upTo int64) (covered int64, err error) {
	segs := *l.segs.Load()
	n := below(segs, upTo)
	if covered = l.covered.Load(); n == 0 || segs[n].base <= covered {
		return covered, nil
	}
	l.mu.Lock()
	end := l.end.Load()
	snapshot := l.producers.encode(end)
	l.mu.Unlock()
	if err := l.Flush(context.Background(), end); err != nil {
		return 0, err
	}
	if err := l.writeSnapshot(end, snapshot); err != nil {
		return 0, err
	}
	if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil {
		return 0, err
	}
	return end, nil
}

// below counts the segments that end at or below the offset start. It never counts the last segment.
func below(segs []*segment, start int64) (n int) {
	for n < len(segs)-1 && segs[n+1].base <= start {
		n++
	}
	return n
}

// dropBelow removes the segments that end at or below the offset start from the list, and returns them. It keeps the
// active segment, and segments that no snapshot of the producer state covers.
func (l *Log) dropBelow(start int64) []*segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	segs := *l.segs.Load()
	n := below(segs, min(start, l.covered.Load()))
	if n > 0 {
		l.publish(slices.Clone(segs[n:]))
	}
	return segs[:n]
}

func (l *Log) publish(segs []*segment) { l.segs.Store(&segs) }

// fail rejects all further appends. The first cause is kept.
func (l *Log) fail(cause error) error {
	err := fmt.Errorf("%w: %w", ErrLogFailed, cause)
	if l.failure.CompareAndSwap(nil, &err) {
		l.cfg.Logger.Error("log has failed, appends are rejected", "dir", l.cfg.Dir, "cause", cause)
	}
	return err
}

// Failure returns the error ([ErrLogFailed]) with which appends are rejected until the log is reopened, or nil.
func (l *Log) Failure() error { return l.failed() }

func (l *Log) failed() error {
	if err := l.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Close waits for background work, syncs the log, and writes the files that let the next Open skip recovery. Reads in
// progress continue. A second call waits for the first and returns its error.
func (l *Log) Close() error {
	l.closeOnce.Do(func() {
		l.quiesce()
		if l.closeErr = l.failed(); l.closeErr == nil {
			l.closeErr = l.finalizeAll()
		}
		l.releaseFiles()
	})
	return l.closeErr
}

// Remove closes the log and removes its directory.
func (l *Log) Remove() error {
	l.abandon()
	if err := l.cfg.FS.RemoveAll(l.cfg.Dir); err != nil {
		return fmt.Errorf("remove log: %w", err)
	}
	if err := l.cfg.FS.SyncDir(filepath.Dir(l.cfg.Dir)); err != nil {
		return fmt.Errorf("remove log: %w", err)
	}
	return nil
}

// abandon closes the log without a sync.
func (l *Log) abandon() {
	l.closeOnce.Do(func() {
		l.quiesce()
		l.releaseFiles()
	})
}

// quiesce stops new appends and waits for the log's goroutines.
func (l *Log) quiesce() {
	l.mu.Lock()
	l.closing = true
	l.mu.Unlock()
	close(l.stop)
	l.wg.Wait()
}

// releaseFiles rejects new reads, and closes each file once its readers are done.
func (l *Log) releaseFiles() {
	l.meta.Lock() // waits for a running DeleteRecords
	defer l.meta.Unlock()
	l.closed.Store(true)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range *l.segs.Load() {
		s.drop()
	}
}

// finalizeAll makes everything durable and writes the clean-stop marker.
func (l *Log) finalizeAll() error {
	end := l.end.Load()
	if err := l.sync(); err != nil {
		return err
	}
	segs := *l.segs.Load()
	var errs []error
	for _, s := range segs {
		errs = append(errs, s.writeIndex(false))
	}
	if err := errors.Join(append(errs, l.checkpointAtEnd(end))...); err != nil {
		return fmt.Errorf("close log: %w", err)
	}
	// The clean-stop marker is not synced. The data that it describes is durable, and losing the marker only slows the
	// next Open.
	last := segs[len(segs)-1]
	if err := writeFile(l.cfg.FS, filepath.Join(l.cfg.Dir, cleanName), encodeMark(cleanMagic, end, last.base, last.size.Load())); err != nil {
		return fmt.Errorf("close log: %w", err)
	}
	return nil
}

// checkpointAtEnd writes a producer snapshot and a checkpoint for the end of a closing log, unless they already exist.
func (l *Log) checkpointAtEnd(end int64) error {
	l.meta.Lock()
	defer l.meta.Unlock()
	if l.covered.Load() == end && l.recovery.Load() == end && len(l.moved) == 0 {
		return l.writeEpochs()
	}
	l.mu.Lock()
	snapshot := l.producers.encode(end)
	l.mu.Unlock()
	if err := errors.Join(l.writeSnapshot(end, snapshot), l.writeCheckpoint(l.start.Load(), end)); err != nil {
		return err
	}
	l.pruneSnapshots()
	return nil
}
