// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/debug/failpoint"
)

// A swap replaces the segments in the offset range [base, end) with one compacted file, in the four steps below. Each
// step is durable before the next begins. After a crash, recovery completes the swap if step 2 was done, and otherwise
// undoes it.
//
//  1. The new file is written as <base>.log.cleaned.
//  2. The new file is renamed to <base>-<end>.swap.
//  3. Each old file is renamed to <offset>.log.deleted.
//  4. The new file is renamed to <base>.log.
type swap struct{ base, end int64 }

// errPartialSwap reports that a swap failed midway.
var errPartialSwap = errors.New("a compacted segment was only partly swapped in")

func (w swap) path(dir string) string {
	return filepath.Join(dir, fmt.Sprintf("%020d-%020d%s", w.base, w.end, swapSuffix))
}

func parseSwap(name string) (swap, bool) {
	offsets, ok := strings.CutSuffix(name, swapSuffix)
	from, to, dash := strings.Cut(offsets, "-")
	if !ok || !dash || len(from) != 20 || len(to) != 20 {
		return swap{}, false
	}
	base, err1 := strconv.ParseInt(from, 10, 64)
	end, err2 := strconv.ParseInt(to, 10, 64)
	return swap{base, end}, err1 == nil && err2 == nil && base >= 0 && base < end
}

// swapIn replaces the old segments with a fresh one, which is already written and synced. The argument end is the
// offset after the old segments. Their readers are not interrupted. swapIn returns errGone if an old segment is no
// longer in the log.
func (l *Log) swapIn(fresh *segment, old []*segment, end int64) error {
	l.meta.Lock()
	defer l.meta.Unlock()
	switch {
	case l.closed.Load():
		return ErrClosed
	case !l.hasAll(old):
		return errGone
	}
	if err := l.writeCleaned(l.cleaned.Load(), max(l.sparse.Load(), end)); err != nil {
		return err
	}
	if err := l.inheritLastWrite(fresh.path+cleanedSuffix, old); err != nil {
		l.cfg.Logger.Warn("the retention of a compacted segment counts from now", "file", fresh.path, "cause", err)
	}
	if err := l.moveIn(fresh, old, swap{old[0].base, end}); err != nil {
		// Block further compaction. The next Open can complete or undo this swap, but could not if a second swap were
		// made on top of it.
		l.unswapped = fmt.Errorf("%w: %w", errPartialSwap, err)
		return l.unswapped
	}
	l.replace(fresh, old)
	if err := fresh.writeIndex(true); err != nil {
		l.cfg.Logger.Warn("write index of compacted segment", "file", fresh.path, "cause", err)
	}
	l.removeOld(old)
	return nil
}

// halfSwapped returns the error of a failed swap, which blocks further compaction, or nil.
func (l *Log) halfSwapped() error {
	l.meta.Lock()
	defer l.meta.Unlock()
	return l.unswapped
}

func (l *Log) hasAll(old []*segment) bool {
	segs := *l.segs.Load()
	i := slices.Index(segs, old[0])
	return i >= 0 && i+len(old) < len(segs) && slices.Equal(segs[i:i+len(old)], old)
}

// moveIn does the renames. The old files stay readable for readers that have acquired them.
func (l *Log) moveIn(fresh *segment, old []*segment, w swap) error {
	if err := fresh.handle.rename(w.path(l.cfg.Dir)); err != nil {
		return err
	}
	if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil {
		return err
	}
	failpoint.Hit(failpoint.CompactionSwap)
	for _, s := range old {
		s.retire()
		if err := l.removeIndex(s.base); err != nil {
			return err
		}
		if err := s.handle.rename(s.path + deletedSuffix); err != nil {
			return err
		}
		failpoint.Hit(failpoint.CompactionSwap)
	}
	if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil {
		return err
	}
	if err := fresh.handle.rename(fresh.path); err != nil {
		return err
	}
	failpoint.Hit(failpoint.CompactionSwap)
	return l.cfg.FS.SyncDir(l.cfg.Dir)
}

// replace substitutes the fresh segment for the old ones in the log's segment list.
func (l *Log) replace(fresh *segment, old []*segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	segs := *l.segs.Load()
	i := slices.Index(segs, old[0])
	l.publish(slices.Replace(slices.Clone(segs), i, i+len(old), fresh))
}

// removeOld removes the replaced files, immediately or after FileDeleteDelay.
func (l *Log) removeOld(old []*segment) {
	delay := l.Tuning().FileDeleteDelay
	for _, s := range old {
		s.drop()
		path := s.path + deletedSuffix
		if delay > 0 {
			l.removeLater(path, delay)
		} else if err := l.cfg.FS.Remove(path); err != nil {
			l.cfg.Logger.Warn("remove compacted segment", "file", path, "cause", err)
		}
	}
}

// completeSwaps finishes the swaps that a crash interrupted.
func (r *recovery) completeSwaps() error {
	l := r.l
	if len(r.files.swaps) == 0 {
		return nil
	}
	if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil { // a killed process may not have synced a swap's name
		return fmt.Errorf("complete a compaction: %w", err)
	}
	for _, w := range r.files.swaps {
		for _, base := range r.files.segments {
			if base < w.base || base >= w.end {
				continue
			}
			err := l.removeIndex(base)
			if err == nil && base != w.base {
				err = l.cfg.FS.Remove(fileName(l.cfg.Dir, base, logSuffix))
			}
			if err != nil {
				return fmt.Errorf("complete a compaction: %w", err)
			}
		}
		if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil {
			return fmt.Errorf("complete a compaction: %w", err)
		}
		if err := l.cfg.FS.Rename(w.path(l.cfg.Dir), fileName(l.cfg.Dir, w.base, logSuffix)); err != nil {
			return fmt.Errorf("complete a compaction: %w", err)
		}
		l.cfg.Logger.Info("completed a compaction", "dir", l.cfg.Dir, "from", w.base, "to", w.end)
	}
	if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil {
		return fmt.Errorf("complete a compaction: %w", err)
	}
	var err error
	r.files, err = l.listFiles()
	return err
}
