// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"path/filepath"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// shortTail is how many bytes a recovery leaves above the recovery point, at most. Checking them again after the next
// crash costs less than the two syncs of a checkpoint.
const shortTail = 1 << 20

// sync makes durable what an unclean stop left. The indexes of sealed segments that were scanned go to their files.
func (r *recovery) sync() error {
	l := r.l
	unsynced := !r.clean && (r.torn || l.end.Load() > r.durable)
	for i, s := range r.segs {
		scanned, sealed := s.idx != nil, i < len(r.segs)-1
		if scanned && unsynced {
			if err := s.sync(); err != nil {
				return err
			}
		}
		if scanned && sealed {
			if err := s.writeIndex(true); vfs.IsFull(err) {
				l.cfg.Logger.Warn("the disk is full: an index stays in memory", "file", s.path, "cause", err)
			} else if err != nil {
				return err
			}
		}
		s.synced.Store(s.size.Load())
	}
	l.recovery.Store(r.durable)
	if r.clean {
		return nil
	}
	if err := r.syncFolders(); err != nil {
		return err
	}
	err := r.moveRecoveryPoint()
	if r.marked && vfs.IsFull(err) { // the next recovery begins where this one did
		l.cfg.Logger.Warn("the disk is full: the recovery point is not advanced", "dir", l.cfg.Dir, "cause", err)
		return nil
	}
	return err
}

// syncFolders makes the folder and the names in it durable. A folder has a checkpoint only once it is durable itself.
func (r *recovery) syncFolders() error {
	l := r.l
	l.flush.listed = l.flush.created.Load()
	if !r.marked {
		if err := l.cfg.FS.SyncDir(filepath.Dir(l.cfg.Dir)); err != nil {
			return err
		}
		if len(r.files.segments) == 0 { // a new log: its checkpoint syncs the folder
			return nil
		}
	}
	return l.cfg.FS.SyncDir(l.cfg.Dir)
}

// moveRecoveryPoint writes a checkpoint for the log's end, unless the one that was read is near it, in the last segment.
func (r *recovery) moveRecoveryPoint() error {
	l, end := r.l, r.l.end.Load()
	near := r.segs[len(r.segs)-1].base <= r.point && r.point <= end && r.checked <= shortTail
	if !r.marked || !near || len(l.moved) > 0 {
		return l.writeCheckpoint(r.start, end)
	}
	return l.writeEpochs()
}
