// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/millrace/millrace/internal/kafka/crc"
)

// A log has three small metadata files, called marks. The checkpoint holds the recovery point, below which all records
// are known to be durable. The cleaner-checkpoint holds the progress of compaction, and .clean records a clean stop.
// Their formats, in big endian:
//
//	checkpoint  "MRCP" | version uint16 = 1 | log start offset int64 | recovery point int64 | CRC
//	cleaner-checkpoint  "MRCC" | version uint16 = 1 | compacted up to int64 | sparse up to int64 | CRC
//	.clean      "MRCL" | version uint16 = 1 | log end offset int64 | base of the last segment int64 | its bytes int64 | CRC
//
// The CRC is a CRC-32C (uint32) of all preceding bytes. If the disk is too full for a new checkpoint, the existing file
// is renamed to <offset>.checkpoint, so that its name holds the new log start offset.
const (
	checkpointName = "checkpoint"
	startSuffix    = ".checkpoint"
	cleanName      = ".clean"
	cleanerName    = "cleaner-checkpoint"
	epochsName     = "leader-epoch-checkpoint"

	checkpointMagic  = "MRCP"
	checkpointFields = 2
	cleanerMagic     = "MRCC"
	cleanerFields    = 2
	cleanMagic       = "MRCL"
	cleanFields      = 3
	markVersion      = 1
	markOverhead     = 10
)

var errMark = errors.New("malformed file")

// encodeMark encodes a metadata file with the given fields.
func encodeMark(magic string, fields ...int64) []byte {
	be := binary.BigEndian
	p := make([]byte, 0, markOverhead+8*len(fields))
	p = append(p, magic...)
	p = be.AppendUint16(p, markVersion)
	for _, f := range fields {
		p = be.AppendUint64(p, uint64(f))
	}
	return be.AppendUint32(p, crc.Sum(p))
}

// decodeMark decodes a metadata file of n non-negative fields.
func decodeMark(magic string, n int, p []byte) ([]int64, error) {
	be := binary.BigEndian
	end := len(p) - 4
	if len(p) != markOverhead+8*n || string(p[:4]) != magic || be.Uint16(p[4:]) != markVersion ||
		be.Uint32(p[end:]) != crc.Sum(p[:end]) {
		return nil, errMark
	}
	fields := make([]int64, n)
	for i := range fields {
		if fields[i] = int64(be.Uint64(p[6+8*i:])); fields[i] < 0 {
			return nil, errMark
		}
	}
	return fields, nil
}

// readMark reads a metadata file in the log's directory.
func (l *Log) readMark(name, magic string, n int) ([]int64, error) {
	p, err := readFile(l.cfg.FS, filepath.Join(l.cfg.Dir, name), int64(markOverhead+8*n))
	if errors.Is(err, errTooLong) {
		return nil, errMark
	}
	if err != nil {
		return nil, err
	}
	return decodeMark(magic, n, p)
}

// readCheckpoint reads the checkpoint file and any checkpoints that were renamed on a full disk. A crash may leave
// several. The log start offset and the recovery point never decrease, so the highest value of each is the current one.
func (l *Log) readCheckpoint(moved []int64) (start, recovery int64, err error) {
	point, err := l.readMark(checkpointName, checkpointMagic, checkpointFields)
	if err == nil {
		start, recovery = point[0], point[1]
	} else if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errMark) {
		return 0, 0, fmt.Errorf("read checkpoint: %w", err)
	}
	l.moved = moved
	for _, at := range moved {
		name := fileName("", at, startSuffix)
		point, merr := l.readMark(name, checkpointMagic, checkpointFields)
		switch start = max(start, at); {
		case merr == nil:
			err, recovery = nil, max(recovery, point[1])
		case !errors.Is(merr, errMark):
			return 0, 0, fmt.Errorf("read %s: %w", name, merr)
		case err != nil:
			err = merr
		}
	}
	return start, recovery, err
}

// writeCheckpoint makes the log start offset and the recovery point durable. It saves the leader epochs first, because
// recovery does not read the batches below the recovery point and so cannot rebuild their epochs. The caller holds
// l.meta.
func (l *Log) writeCheckpoint(start, recovery int64) error {
	recovery = max(recovery, l.recovery.Load())
	if err := l.writeEpochs(); err != nil {
		return err
	}
	name := filepath.Join(l.cfg.Dir, checkpointName)
	if err := replaceFile(l.cfg.FS, name, encodeMark(checkpointMagic, start, recovery)); err != nil {
		return err
	}
	if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil {
		return err
	}
	l.recovery.Store(recovery)
	for _, at := range l.moved {
		err := l.cfg.FS.Remove(fileName(l.cfg.Dir, at, startSuffix))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			l.cfg.Logger.Warn("remove old checkpoint", "dir", l.cfg.Dir, "offset", at, "cause", err)
		}
	}
	l.moved = nil
	return nil
}

// renameCheckpoint durably sets the log start offset on a disk that has no space for a new checkpoint. The recovery
// point is unchanged. The caller holds meta.
func (l *Log) renameCheckpoint(start int64) error {
	to := fileName(l.cfg.Dir, start, startSuffix)
	err := l.cfg.FS.Rename(filepath.Join(l.cfg.Dir, checkpointName), to)
	if n := len(l.moved); n > 0 && errors.Is(err, fs.ErrNotExist) {
		err = l.cfg.FS.Rename(fileName(l.cfg.Dir, l.moved[n-1], startSuffix), to)
	}
	if err != nil {
		return err
	}
	l.moved = append(l.moved, start)
	return l.cfg.FS.SyncDir(l.cfg.Dir)
}

// writeCleaned makes the progress of compaction durable. Both arguments are offsets: the log is compacted below the
// first, and may have offset gaps below the second. The caller holds l.meta.
func (l *Log) writeCleaned(cleaned, sparse int64) error {
	if cleaned == l.cleaned.Load() && sparse == l.sparse.Load() {
		return nil
	}
	name := filepath.Join(l.cfg.Dir, cleanerName)
	if err := replaceFile(l.cfg.FS, name, encodeMark(cleanerMagic, cleaned, sparse)); err != nil {
		return err
	}
	if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil {
		return err
	}
	l.cleaned.Store(cleaned)
	l.sparse.Store(sparse)
	return nil
}

// writeEpochs makes the leader epochs durable if they changed. The caller holds meta.
func (l *Log) writeEpochs() error {
	b, dirty := l.epochs.encodeDirty()
	if !dirty {
		return nil
	}
	err := replaceFile(l.cfg.FS, filepath.Join(l.cfg.Dir, epochsName), b)
	if err == nil {
		err = l.cfg.FS.SyncDir(l.cfg.Dir)
	}
	if err != nil {
		l.epochs.markDirty()
	}
	return err
}
