// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// A Retention limits the age and size of a log. Negative values mean no limit.
type Retention struct {
	Age   time.Duration // retention.ms; a segment expires when its newest timestamp and its last write are this old
	Bytes int64         // retention.bytes: the oldest segment is removed if at least this much remains without it
}

// Retain removes the oldest segments that exceed r, and returns how many. It durably advances the log start offset
// before it removes a file. Records at or above the offset limit (the high watermark) are kept. If the active segment
// has expired too, Retain first starts a new active segment, and then removes the old one.
func (l *Log) Retain(r Retention, limit int64, now time.Time) (removed int, err error) {
	l.meta.Lock()
	defer l.meta.Unlock()
	if l.closed.Load() {
		return 0, fmt.Errorf("retain: %w", ErrClosed)
	}
	segs, end := *l.segs.Load(), l.end.Load()
	n, start, err := l.expiredSegments(segs, r, min(limit, end), now)
	if err != nil {
		return 0, fmt.Errorf("retain: %w", err)
	}
	if n == len(segs) {
		rolled, rerr := l.rollAt(end)
		if !rolled { // a record has arrived, or there is no space for another segment
			n, start = n-1, segs[n-1].base
		}
		if rerr != nil && (n == 0 || !vfs.IsFull(rerr)) {
			return 0, fmt.Errorf("retain: %w", rerr)
		}
	}
	if n == 0 {
		return 0, nil
	}
	if err := l.moveStart(max(start, l.start.Load())); err != nil {
		return 0, fmt.Errorf("retain: %w", err)
	}
	return n, nil
}

// expiredSegments returns how many leading segments exceed r, and the offset after them.
func (l *Log) expiredSegments(segs []*segment, r Retention, limit int64, now time.Time) (n int, start int64, err error) {
	total := l.Size()
	for i, s := range segs {
		end, size := l.end.Load(), s.size.Load()
		if i < len(segs)-1 {
			end = segs[i+1].base
		} else if size == 0 {
			break
		}
		tooMuch := r.Bytes >= 0 && total-size >= r.Bytes
		tooOld := false
		if r.Age >= 0 && !tooMuch {
			if tooOld, err = s.expired(now.Add(-r.Age)); err != nil {
				return 0, 0, err
			}
		}
		if !tooMuch && !tooOld || end > limit {
			break
		}
		n, start, total = i+1, end, total-size
	}
	return n, start, nil
}

// expired reports whether every record of the segment is older than t, both by its timestamp and by its time of
// arrival.
func (s *segment) expired(t time.Time) (bool, error) {
	if old, err := s.olderThan(t); !old || err != nil {
		return false, err
	}
	written, err := s.lastWrite()
	return err == nil && written.Before(t), err
}

// lastWrite returns when the last record arrived. It uses the file's modification time, so code that changes the file
// for other reasons must restore that time.
func (s *segment) lastWrite() (time.Time, error) {
	info, err := s.log.cfg.FS.Stat(s.path)
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime(), nil
}

// inheritLastWrite gives the file at path the latest modification time of the segments that it replaces.
func (l *Log) inheritLastWrite(path string, old []*segment) error {
	var latest time.Time
	for _, s := range old {
		written, err := s.lastWrite()
		if err != nil {
			return err
		}
		if written.After(latest) {
			latest = written
		}
	}
	return l.cfg.FS.SetModTime(path, latest)
}

// olderThan reports whether the highest timestamp is before t. If no record has a timestamp, it uses the file's
// modification time.
func (s *segment) olderThan(t time.Time) (bool, error) {
	if err := s.acquire(); err != nil {
		return false, err
	}
	defer s.release()
	ts, _, ok, err := s.maxTimestamp()
	if err != nil {
		return false, err
	}
	if ok && ts >= 0 {
		return ts < t.UnixMilli(), nil
	}
	written, err := s.lastWrite()
	return err == nil && written.Before(t), err
}

// rollAt starts a new active segment if the current one has records and ends at the offset end.
func (l *Log) rollAt(end int64) (rolled bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.failed(); err != nil {
		return false, err
	}
	if l.closing || l.end.Load() != end || l.active().size.Load() == 0 {
		return false, nil
	}
	_, err = l.roll()
	return err == nil, err
}

// RollOlder starts a new active segment if the first record of the current one has reached the given age. Without this
// call an idle log would never be compacted, because only appends roll segments and compaction skips the active one.
func (l *Log) RollOlder(age time.Duration, now time.Time) error {
	l.mu.Lock()
	seen := l.active().firstSeen
	end := l.end.Load()
	l.mu.Unlock()
	if seen == 0 || now.UnixMilli()-seen < age.Milliseconds() {
		return nil
	}
	_, err := l.rollAt(end)
	return err
}

// A retiredFile is a log file that waits for its removal.
type retiredFile struct {
	path string
	due  time.Time
}

// discard removes the files of segments that are no longer in the list, immediately or after a delay. After a crash the
// next Open finishes the removal. The caller holds meta.
func (l *Log) discard(gone []*segment, delay time.Duration) {
	for _, s := range gone {
		s.retire()
		err := l.removeIndex(s.base)
		if path := s.path + deletedSuffix; err == nil && delay > 0 {
			if err = s.handle.rename(path); err == nil {
				l.removeLater(path, delay)
			}
		} else if err == nil {
			err = l.cfg.FS.Remove(s.path)
		}
		s.drop()
		if err != nil {
			l.cfg.Logger.Warn("remove deleted segment", "file", s.path, "cause", err)
		}
	}
}

func (l *Log) removeIndex(base int64) error {
	var errs []error
	for _, suffix := range []string{indexSuffix, timeSuffix} {
		if err := l.cfg.FS.Remove(fileName(l.cfg.Dir, base, suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (l *Log) removeLater(path string, delay time.Duration) {
	l.retired = slices.DeleteFunc(l.retired, func(r retiredFile) bool { return r.path == path })
	l.retired = append(l.retired, retiredFile{path, time.Now().Add(delay)})
}

// Sweep removes the files whose delay is over.
func (l *Log) Sweep(now time.Time) error {
	l.meta.Lock()
	defer l.meta.Unlock()
	if l.closed.Load() {
		return nil
	}
	return l.sweep(now)
}

// sweep removes the files whose delay is over at the time now. If now is zero, it removes all waiting files. The caller
// holds l.meta.
func (l *Log) sweep(now time.Time) error {
	var errs []error
	l.retired = slices.DeleteFunc(l.retired, func(r retiredFile) bool {
		if r.due.After(now) && !now.IsZero() {
			return false
		}
		if err := l.cfg.FS.Remove(r.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("remove deleted segment: %w", err))
			return false
		}
		return true
	})
	return errors.Join(errs...)
}
