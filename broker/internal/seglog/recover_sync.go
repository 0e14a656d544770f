// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"path/filepath"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// shortTail is the maximum number of bytes that recovery leaves above the recovery point, which is the offset below
// which the next recovery trusts the log. Checking so few bytes again after the next crash costs less than the two
// syncs that a new checkpoint needs.
const shortTail = 1 << 20

// sync makes the data left by an unclean stop durable, and writes the indexes of the scanned segments, except the
// active one.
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
	if err := r.syncDirs(); err != nil {
		return err
	}
	err := r.moveRecoveryPoint()
	if r.marked && vfs.IsFull(err) { // on a full disk, the next recovery begins where this one did
		l.cfg.Logger.Warn("the disk is full: the recovery point is not advanced", "dir", l.cfg.Dir, "cause", err)
		return nil
	}
	return err
}

// syncDirs makes the log's directory and its entries durable. A checkpoint is written only once the directory itself is
// durable.
func (r *recovery) syncDirs() error {
	l := r.l
	l.flush.listed = l.flush.created.Load()
	if !r.marked {
		if err := l.cfg.FS.SyncDir(filepath.Dir(l.cfg.Dir)); err != nil {
			return err
		}
		if len(r.files.segments) == 0 { // a new log: writing its checkpoint syncs the directory
			return nil
		}
	}
	return l.cfg.FS.SyncDir(l.cfg.Dir)
}

// moveRecoveryPoint writes a checkpoint at the log's end, unless the existing one is in the last segment and near the
// end.
func (r *recovery) moveRecoveryPoint() error {
	l, end := r.l, r.l.end.Load()
	near := r.segs[len(r.segs)-1].base <= r.point && r.point <= end && r.checked <= shortTail
	if !r.marked || !near || len(l.moved) > 0 {
		return l.writeCheckpoint(r.start, end)
	}
	return l.writeEpochs()
}
