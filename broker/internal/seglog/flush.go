// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/debug/failpoint"
	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// A flusher implements group commit: callers that arrive during a sync wait for the next one, which covers them all.
type flusher struct {
	upTo    atomic.Int64 // offsets below this are durable
	created atomic.Int64 // files created so far
	listed  int64        // how many of those files have a durable directory entry; owned by the running sync

	mu      sync.Mutex
	running chan struct{} // guarded by mu: closed when the running sync ends; nil if none runs
}

// newFile notes that the directory needs a sync.
func (f *flusher) newFile() { f.created.Add(1) }

// FlushedOffset returns the offset below which all records are durable.
func (l *Log) FlushedOffset() int64 { return l.flush.upTo.Load() }

// Flush returns when all records below upTo (capped at the log end offset) are durable. Concurrent callers share syncs.
// After a failed sync the disk contents are unknown, so Flush never retries: it returns [ErrLogFailed] for all offsets
// that were not yet durable. ctx cancels the wait, not the sync.
func (l *Log) Flush(ctx context.Context, upTo int64) error {
	upTo = min(upTo, l.end.Load())
	f := &l.flush
	for f.upTo.Load() < upTo {
		if err := l.failed(); err != nil {
			return fmt.Errorf("flush: %w", err)
		}
		if l.closed.Load() {
			return fmt.Errorf("flush: %w", ErrClosed)
		}
		f.mu.Lock()
		if running := f.running; running != nil {
			f.mu.Unlock()
			select {
			case <-running:
			case <-ctx.Done():
				return fmt.Errorf("flush: %w", ctx.Err())
			}
			continue
		}
		done := make(chan struct{})
		f.running = done
		f.mu.Unlock()
		start := time.Now()
		err := l.syncOnce()
		l.cfg.OnFlush(time.Since(start), err)
		f.mu.Lock()
		f.running = nil
		f.mu.Unlock()
		close(done)
		if err != nil {
			return fmt.Errorf("flush: %w", err)
		}
	}
	return nil
}

// shortFlush is the maximum number of unsynced bytes for which BeginFlush starts writeback. Starting it for more bytes
// would take much CPU time, so longer tails are left to each log's own sync.
const shortFlush = 256 << 10

// BeginFlush starts writeback of a short unsynced tail, and does not wait for it. If a caller does so for several logs
// before it flushes them, one file system journal commit covers them all.
func (l *Log) BeginFlush() {
	s := l.active()
	from := s.synced.Load()
	if n := s.size.Load() - from; n <= 0 || n > shortFlush || s.acquire() != nil {
		return
	}
	defer s.release()
	if f, ok := s.file().(vfs.Adviser); ok {
		f.BeginSync(from)
	}
}

// sync flushes the whole log, without a timeout.
func (l *Log) sync() error { return l.Flush(context.Background(), l.end.Load()) }

// syncOnce makes the log's current contents durable. Only one call runs at a time.
func (l *Log) syncOnce() error {
	f := &l.flush
	end := l.end.Load() // loaded before the sizes, so the synced bytes cover every offset below it
	created := f.created.Load()
	for _, s := range *l.segs.Load() {
		size := s.size.Load()
		if s.synced.Load() >= size {
			continue
		}
		err := s.acquire()
		if errors.Is(err, errGone) { // deleted meanwhile
			continue
		}
		if err == nil {
			failpoint.Hit(failpoint.BeforeFsync)
			if !mutant.On(mutant.SkipFsync) {
				err = s.file().Sync()
			}
			s.release()
		}
		if err != nil {
			return l.fail(err)
		}
		s.synced.Store(size)
	}
	if f.listed < created {
		if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil {
			return l.fail(err)
		}
		f.listed = created
	}
	f.upTo.Store(end)
	return nil
}

// flushLater schedules a sync to run after one flush interval, unless a sync is already scheduled. It applies only to
// the mode FlushInterval. The caller holds mu.
func (l *Log) flushLater() {
	flush := l.Tuning().Flush
	if flush.Mode != FlushInterval || l.flushSoon {
		return
	}
	l.flushSoon = true
	l.wg.Go(func() {
		timer := time.NewTimer(flush.Interval)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-l.stop: // Close syncs
			return
		}
		l.mu.Lock()
		l.flushSoon = false
		l.mu.Unlock()
		_ = l.sync() // a failure is logged, and later appends return it
	})
}
