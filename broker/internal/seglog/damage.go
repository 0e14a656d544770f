// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// checkWindow is the read size for verifying batches.
const checkWindow = 64 << 10

// A damageWatch tracks corruption in a log that has [Config.OnDamage] set. Batches are verified when they are read,
// except recent ones, whose CRC was just checked at the append. So followers and caught-up consumers pay nothing.
type damageWatch struct {
	recent atomic.Int64 // batches from this offset on are recent
	aging  atomic.Int64 // the log end offset at the last call of [Log.Age]
	found  atomic.Pointer[CorruptError]
}

// Age is called periodically. Batches that were appended before the previous call stop counting as recent.
func (l *Log) Age() { l.watch.recent.Store(l.watch.aging.Swap(l.end.Load())) }

// Damage returns the damage that a check has found, or nil if there is none above the log start offset.
func (l *Log) Damage() error {
	if found := l.watch.found.Load(); found != nil && found.Offset >= l.start.Load() {
		return found
	}
	return nil
}

// Check verifies the batch at offset, recent or not. [Log.Damage] reports the result.
func (l *Log) Check(offset int64) {
	if l.cfg.OnDamage != nil {
		s, _ := l.checkedSlice(max(offset, l.start.Load()), 0, math.MaxInt64, true)
		s.Release()
	}
}

// Suspect verifies the batch that err names, if err is a [*CorruptError]. Such an error alone does not prove that the
// file is damaged, because a producer may have sent records that cannot be decoded.
func (l *Log) Suspect(err error) {
	if corrupt, ok := errors.AsType[*CorruptError](err); ok {
		l.Check(corrupt.Offset)
	}
}

// Check verifies the batches of the slice after a failed read. [Log.Damage] reports the result.
func (s *Slice) Check() {
	if s.seg != nil && s.seg.log.cfg.OnDamage != nil {
		whole := *s
		s.seg.log.noteDamage(whole.trimToValid(), s.first)
	}
}

// checkedSlice is like [Log.Slice] but verifies all batches. The slice ends before the first damaged batch.
func (l *Log) checkedSlice(from int64, maxBytes int, limit int64, minOne bool) (Slice, error) {
	s, err := l.findSlice(from, maxBytes, limit, minOne)
	if err == nil {
		err = l.checkGap(from, &s)
	}
	if err == nil {
		err = s.trimToValid()
	}
	if l.noteDamage(err, from); err == nil || s.n > 0 {
		return s, nil
	}
	s.Release()
	return Slice{NextOffset: from}, err
}

// checkGap returns an error, and releases s, if s skips offsets that no compaction has removed. Without this check, a
// follower would copy the gap.
func (l *Log) checkGap(from int64, s *Slice) error {
	first := s.NextOffset
	if s.n > 0 {
		first = s.first
	}
	if lost := max(from, l.sparse.Load()); lost < first {
		s.Release()
		return &CorruptError{File: l.cfg.Dir, Offset: lost, Cause: fmt.Errorf("no batch before %d", first)}
	}
	return nil
}

// trimToValid ends the slice before its first damaged or unreadable batch, and returns that batch's error.
func (s *Slice) trimToValid() error {
	if s.n == 0 {
		return nil
	}
	w := newWalker(s.seg, s.pos, s.first, s.pos+s.n, checkWindow)
	for {
		pos, next := w.pos, w.want
		err := w.checkNext()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			s.n, s.NextOffset = pos-s.pos, next
			return err
		}
	}
}

// checkNext checks the CRC of the next batch, and its leader epoch, which the CRC does not cover.
func (w *walker) checkNext() error {
	h, pos, err := w.next()
	if err != nil {
		return err
	}
	if epoch := w.seg.log.EpochAt(h.BaseOffset); epoch >= 0 && epoch != h.LeaderEpoch {
		cause := fmt.Errorf("leader epoch is %d, %s has %d", h.LeaderEpoch, epochsName, epoch)
		return &CorruptError{File: w.seg.path, Position: pos, Offset: h.BaseOffset, Cause: cause}
	}
	return w.checkCRC(&h, pos)
}

// noteDamage records the error of a read at offset, if the error indicates damage. err may be nil. Only the first
// damage is kept.
func (l *Log) noteDamage(err error, offset int64) {
	found, _ := errors.AsType[*CorruptError](err)
	if found == nil && (errors.Is(err, syscall.EIO) || errors.Is(err, fs.ErrNotExist)) {
		found = &CorruptError{File: l.cfg.Dir, Offset: offset, Cause: err}
	}
	if found != nil && l.Damage() == nil {
		l.watch.found.Store(found)
		l.cfg.OnDamage()
	}
}

// MayBeShort reports whether the log may have lost records: [Open] truncated it, or found no checkpoint.
func (l *Log) MayBeShort() bool { return l.mayBeShort }

// Extent is for a log that fails to open. It returns the last leader epoch of the log in dir, and the offset up to
// which the log was durable. If they are unknown, it returns -1 and 0.
func Extent(fsys vfs.FS, dir string) (epoch int32, end int64) {
	l := &Log{cfg: Config{FS: fsys, Dir: dir}}
	if files, err := l.listFiles(); err == nil {
		_, end, _ = l.readCheckpoint(files.moved)
	}
	if b, err := readFile(fsys, filepath.Join(dir, epochsName), maxEpochsBytes); err == nil {
		l.epochs.list, _ = decodeEpochs(b)
	}
	return l.epochs.at(end - 1), end
}
