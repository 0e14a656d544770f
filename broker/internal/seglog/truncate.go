// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// Truncate removes the batches that have records at or above the given offset. It closes l, and returns the reopened
// log. A crash leaves a log that ends somewhere between the new end and the old end. After an error the log is closed,
// and [Open] recovers it as after a crash.
//
// An existing [Slice] may become unreadable, but never returns different bytes.
func (l *Log) Truncate(to int64) (*Log, error) {
	if to <= l.start.Load() {
		return l.Reset(to)
	}
	err := ErrClosed
	l.closeOnce.Do(func() {
		l.quiesce()
		defer l.releaseFiles()
		if err = l.sync(); err == nil {
			err = l.cutFiles(to)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("truncate %s to offset %d: %w", l.cfg.Dir, to, err)
	}
	fresh, err := Open(l.cfg.With(l.Tuning()))
	if err != nil {
		return nil, err
	}
	if _, err := fresh.rollAt(fresh.end.Load()); err != nil { // appends must not go to the truncated file
		return nil, errors.Join(fmt.Errorf("truncate %s: %w", l.cfg.Dir, err), fresh.Close())
	}
	return fresh, nil
}

// cutFiles first lowers the recovery point, the offset up to which [Open] expects records. It then shortens the log
// from its end, one durable step at a time.
func (l *Log) cutFiles(to int64) error {
	l.meta.Lock()
	defer l.meta.Unlock()
	segs := *l.segs.Load()
	last := below(segs, to)
	s := segs[last]
	pos, end, err := s.endBefore(to)
	if err != nil {
		return err
	}
	l.recovery.Store(0)
	if err := l.writeCheckpoint(l.start.Load(), end); err != nil {
		return err
	}
	fsys, dir := l.cfg.FS, l.cfg.Dir
	for _, later := range slices.Backward(segs[last+1:]) {
		if err := errors.Join(fsys.SyncDir(dir), removeFiles(fsys, dir, later.base)); err != nil {
			return err
		}
	}
	if err := errors.Join(l.removeIndex(s.base), fsys.SyncDir(dir)); err != nil {
		return err
	}
	if pos == 0 {
		err = errors.Join(replaceFile(fsys, s.path, nil), fsys.SyncDir(dir))
	} else if err = s.truncate(pos); err == nil {
		err = s.sync()
	}
	if err != nil {
		return err
	}
	return l.writeCleaned(min(l.cleaned.Load(), s.base), min(l.sparse.Load(), end))
}

// endBefore returns the position and the offset after the last batch that ends at or before offset.
func (s *segment) endBefore(offset int64) (pos, end int64, err error) {
	if err := s.acquire(); err != nil {
		return 0, 0, err
	}
	defer s.release()
	w := newWalker(s, 0, s.base, s.size.Load(), scanWindow)
	for {
		pos, end = w.pos, w.want
		h, _, err := w.next()
		if errors.Is(err, io.EOF) || err == nil && h.NextOffset() > offset {
			return pos, end, nil
		}
		if err != nil {
			return 0, 0, err
		}
	}
}

// Reset closes the log, and returns an empty one in its place that begins at the offset start. A crash leaves the old
// log, the new one, or none.
func (l *Log) Reset(start int64) (*Log, error) {
	if err := l.Discard(); err != nil {
		return nil, err
	}
	err := l.cfg.FS.MkdirAll(l.cfg.Dir, dirPerm)
	if err == nil {
		err = l.cfg.FS.SyncDir(filepath.Dir(l.cfg.Dir)) // Open assumes that a directory with a checkpoint is durable
	}
	if err == nil {
		err = replaceFile(l.cfg.FS, filepath.Join(l.cfg.Dir, checkpointName), encodeMark(checkpointMagic, start, start))
	}
	if err != nil {
		return nil, fmt.Errorf("begin %s at offset %d: %w", l.cfg.Dir, start, err)
	}
	return Open(l.cfg.With(l.Tuning()))
}

// Discard closes the log and removes its directory. Unlike with [Log.Remove], a crash leaves the whole log or none, so
// the path may be reused.
func (l *Log) Discard() error {
	l.abandon()
	return DiscardDir(l.cfg.FS, l.cfg.Dir)
}

// DiscardDir is [Log.Discard] for a log that is not open. A crash may leave a directory with the suffix ".deleted".
func DiscardDir(fsys vfs.FS, dir string) error {
	aside := dir + deletedSuffix
	err := fsys.RemoveAll(aside)
	if err == nil {
		err = fsys.Rename(dir, aside)
	}
	if err == nil {
		err = fsys.SyncDir(filepath.Dir(dir))
	}
	if err == nil {
		err = fsys.RemoveAll(aside)
	}
	if err != nil {
		return fmt.Errorf("discard log: %w", err)
	}
	return nil
}
