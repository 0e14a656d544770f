// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/debug/failpoint"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
	"github.com/millrace/millrace/internal/sys/vfs"
)

const (
	logSuffix      = ".log"
	indexSuffix    = ".index"
	timeSuffix     = ".timeindex"
	snapshotSuffix = ".snapshot"
	tempSuffix     = ".tmp"
	cleanedSuffix  = ".cleaned" // a compacted segment that is being written
	swapSuffix     = ".swap"    // a finished compacted segment that is being swapped in
	deletedSuffix  = ".deleted" // a log file awaiting removal

	filePerm = vfs.PrivateFile
	dirPerm  = vfs.PrivateDir
)

// errGone means that a segment was deleted, or replaced by compaction, after the caller loaded the log's segment list.
var errGone = errors.New("segment is gone")

// A segment is one file of the log and its indexes. Only the log's last segment is active and takes appends. The others
// are sealed. "The appender" is the goroutine that holds Log.mu. Any goroutine may read the bytes below size.
type segment struct {
	log    *Log
	base   int64  // no batch begins before this offset
	path   string // the file's final path; handle.path is its current one
	handle handle
	refs   atomic.Int32 // one for the log's list and one for each reader; at 0 the file is closed
	size   atomic.Int64 // bytes of whole batches; advanced only after they are written

	build     indexer // owned by the appender
	firstSeen int64   // owned by the appender: wall-clock ms of the first append; 0 if unknown
	reserved  int64   // owned by the appender: end of the preallocated space

	synced atomic.Int64 // bytes known to be durable
	open   atomic.Int64 // the cached result of [segment.openAt], or -1

	files   sync.Mutex // held while the index files are written
	retired bool       // guarded by files: the index files are deleted, or belong to a replacement segment

	mu      sync.Mutex
	idx     *indexes    // guarded by mu; nil if the indexes are only on disk
	written bool        // guarded by mu: the index files hold idx
	max     timeEntry   // guarded by mu: the highest timestamp and its batch; valid if hasMax
	hasMax  bool        // guarded by mu
	tail    []tailBatch // guarded by mu: the last batches appended since Open, while the segment is active

	followed int // guarded by mu: how many more batches are copied to [Recent]
}

func fileName(dir string, offset int64, suffix string) string {
	return filepath.Join(dir, fmt.Sprintf("%020d%s", offset, suffix))
}

// parseName is the offset in a file's name; ok is false for other files.
func parseName(name, suffix string) (offset int64, ok bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok || len(digits) != 20 {
		return 0, false
	}
	offset, err := strconv.ParseInt(digits, 10, 64)
	return offset, err == nil && offset >= 0 && digits[0] != '+'
}

// newSegment returns the segment at base, whose file is currently at path.
func (l *Log) newSegment(base int64, path string) *segment {
	s := &segment{log: l, base: base, path: fileName(l.cfg.Dir, base, logSuffix)}
	s.build.interval = int64(l.Tuning().IndexIntervalBytes)
	s.handle = handle{files: l.cfg.Handles, fs: l.cfg.FS, path: path, dirty: s.dirty}
	s.refs.Store(1)
	s.open.Store(-1)
	return s
}

// openSegment returns the segment at base, whose file exists.
func (l *Log) openSegment(base int64) (*segment, error) {
	path := fileName(l.cfg.Dir, base, logSuffix)
	info, err := l.cfg.FS.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a file", path)
	}
	s := l.newSegment(base, path)
	s.size.Store(info.Size())
	return s, nil
}

// acquire keeps the file open until release is called. It returns errGone if the segment was already dropped.
func (s *segment) acquire() error {
	for {
		n := s.refs.Load()
		if n == 0 {
			return errGone
		}
		if s.refs.CompareAndSwap(n, n+1) {
			break
		}
	}
	err := s.handle.pin()
	if err == nil {
		return nil
	}
	if errors.Is(err, fs.ErrNotExist) && (s.isRetired() || s.log.closed.Load()) {
		err = errGone // the segment was removed after this call took its reference
	}
	s.drop()
	return err
}

// release undoes acquire.
func (s *segment) release() {
	s.handle.unpin()
	s.drop()
}

// drop gives up a reference.
func (s *segment) drop() {
	if s.refs.Add(-1) == 0 {
		s.handle.close()
	}
}

// file returns the open file. It may be called only between acquire and release.
func (s *segment) file() vfs.File { return s.handle.f }

func (s *segment) truncate(size int64) error {
	if err := s.acquire(); err != nil {
		return err
	}
	defer s.release()
	return s.file().Truncate(size)
}

func (s *segment) sync() error {
	if err := s.acquire(); err != nil {
		return err
	}
	defer s.release()
	return s.file().Sync()
}

// dirty reports whether the segment has unsynced bytes.
func (s *segment) dirty() bool { return s.synced.Load() < s.size.Load() }

// index returns the segment's indexes. If they are not in memory it reads the index files, and if that fails it
// rebuilds the indexes from the log file. It is safe during appends.
func (s *segment) index() (indexes, error) {
	s.mu.Lock()
	if s.idx != nil {
		x := *s.idx
		s.mu.Unlock()
		return x, nil
	}
	s.mu.Unlock()
	x, err := s.readIndex()
	if err == nil && s.isRetired() {
		err = errGone // the files may belong to the replacement segment
	}
	if err != nil {
		return s.rebuildIndex(err)
	}
	s.keepIndex(x, true)
	return *x, nil
}

func (s *segment) isRetired() bool {
	s.files.Lock()
	defer s.files.Unlock()
	return s.retired
}

// retire stops the segment from using its index files, which a replacement segment may take over.
func (s *segment) retire() {
	s.files.Lock()
	defer s.files.Unlock()
	s.retired = true
}

// keepIndex caches the indexes of a sealed segment in memory until they are evicted.
func (s *segment) keepIndex(x *indexes, written bool) {
	s.mu.Lock()
	s.idx, s.written = x, written
	s.mu.Unlock()
	if old := s.log.loaded.add(s); old != nil {
		old.mu.Lock()
		defer old.mu.Unlock()
		if old.written {
			old.idx = nil
		}
	}
}

// An indexCache holds the sealed segments whose indexes were loaded last. It is small, because the indexes of a long
// log would not all fit in memory.
type indexCache struct {
	mu   sync.Mutex
	segs [4]*segment // guarded by mu
	at   int         // guarded by mu: the oldest
}

// add puts s in place of the oldest segment in the cache, and returns that oldest segment.
func (r *indexCache) add(s *segment) *segment {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Contains(r.segs[:], s) {
		return nil
	}
	old := r.segs[r.at]
	r.segs[r.at] = s
	r.at = (r.at + 1) % len(r.segs)
	return old
}

// readIndex reads the index files.
func (s *segment) readIndex() (*indexes, error) {
	dir := filepath.Dir(s.path)
	size := s.size.Load()
	limit := size/recordbatch.HeaderSize*(timeEntrySize+abortedSize) + abortedTrailer + indexTrailer
	offsets, err1 := readFile(s.log.cfg.FS, fileName(dir, s.base, indexSuffix), limit)
	times, err2 := readFile(s.log.cfg.FS, fileName(dir, s.base, timeSuffix), limit)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	return decodeIndexes(offsets, times, size)
}

// rebuildIndex rebuilds the indexes from the log file, and writes them unless the segment is active. The indexes stop
// at any damage; a reader that gets there reports it.
func (s *segment) rebuildIndex(cause error) (indexes, error) {
	if err := s.acquire(); err != nil {
		return indexes{}, err
	}
	defer s.release()
	if !errors.Is(cause, errGone) {
		s.log.cfg.Logger.Warn("rebuild index of segment", "file", s.path, "cause", cause)
	}
	active := s == s.log.active() // checked before the size is loaded: a sealed segment does not grow
	x, b := &indexes{lead: unknownLead}, indexer{interval: s.build.interval}
	w := newWalker(s, 0, s.base, s.size.Load(), scanWindow)
	for {
		h, pos, err := w.next()
		if _, damaged := errors.AsType[*CorruptError](err); damaged || errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return indexes{}, err
		}
		b.add(x, &h, int32(h.BaseOffset-s.base), pos)
		if !h.Control() {
			continue
		}
		if e, err := w.marker(&h, pos); err == nil {
			b.end(x, &e, h.BaseOffset)
		}
	}
	b.flushTime(x)
	if active {
		if !s.mergeIndex(x, &b, w.end, int32(w.want-s.base)) {
			return s.rebuildIndex(errGone)
		}
		return *x, nil
	}
	s.keepIndex(x, false)
	s.mu.Lock()
	s.max, s.hasMax = b.max, b.any
	s.mu.Unlock()
	if err := s.writeIndex(false); err != nil {
		s.log.cfg.Logger.Warn("write rebuilt index", "file", s.path, "cause", err)
	}
	return *x, nil
}

// mergeIndex installs the indexes x, which b has rebuilt, in the active segment. The arguments size and rel are the
// byte position and relative offset at which the rebuild stopped. mergeIndex adds the entries of the batches appended
// since. It returns false if the segment was sealed meanwhile and its indexes were written.
func (s *segment) mergeIndex(x *indexes, b *indexer, size int64, rel int32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idx == nil {
		return false
	}
	for _, e := range s.idx.offsets {
		if int64(e.pos) >= size {
			x.offsets = append(x.offsets, e)
		}
	}
	for _, e := range s.idx.times {
		if n := len(x.times); e.rel >= rel && (n == 0 || x.times[n-1].ts < e.ts) {
			x.times = append(x.times, e)
		}
	}
	for _, a := range s.idx.aborted {
		if a.Last-s.base >= int64(rel) {
			x.aborted = append(x.aborted, a)
		}
	}
	if b.any && (!s.build.any || b.max.ts > s.build.max.ts) {
		s.build.max, s.build.any = b.max, true
	}
	x.lead = s.idx.lead
	s.idx, s.written = &indexes{slices.Clip(x.offsets), slices.Clip(x.times), slices.Clip(x.aborted), x.lead}, false
	s.max, s.hasMax = s.build.max, s.build.any
	return true
}

// maxTimestamp returns the highest timestamp of the segment and the offset of the first batch that has it. ok is false
// if the segment is empty. Retention deletes by this value, so the last index entry is verified, and the index is
// rebuilt if it is wrong.
func (s *segment) maxTimestamp() (ts, base int64, ok bool, err error) {
	s.mu.Lock()
	if s.hasMax {
		defer s.mu.Unlock()
		return s.max.ts, s.base + int64(s.max.rel), true, nil
	}
	s.mu.Unlock()
	x, err := s.index()
	if err != nil || len(x.times) == 0 {
		return 0, 0, false, err
	}
	last := x.times[len(x.times)-1]
	if err := s.checkTime(&x, last); err != nil {
		if x, err = s.rebuildFor(err); err != nil || len(x.times) == 0 {
			return 0, 0, false, err
		}
		last = x.times[len(x.times)-1]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasMax {
		s.max, s.hasMax = last, true
	}
	return s.max.ts, s.base + int64(s.max.rel), true, nil
}

// add indexes the batch at pos. Only the appender calls it.
func (s *segment) add(h *recordbatch.Header, pos int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idx == nil {
		s.idx = &indexes{}
	}
	s.build.add(s.idx, h, int32(h.BaseOffset-s.base), pos)
	s.max, s.hasMax, s.written = s.build.max, s.build.any, false
}

// end indexes the transaction marker at offset. The method add must already have been called for the marker's batch.
// Only the appender calls it.
func (s *segment) end(e *storedMarker, offset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.build.end(s.idx, e, offset)
}

// indexBytes returns the size of the larger index, or 0 if the indexes are not in memory. Only the appender calls it.
func (s *segment) indexBytes() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idx == nil {
		return 0
	}
	return max(len(s.idx.offsets)*offsetEntrySize+len(s.idx.aborted)*abortedSize, len(s.idx.times)*timeEntrySize)
}

// writeIndex writes the index files if they are out of date. If drop is set, it frees the in-memory copy. It must not
// run concurrently with an append to s.
func (s *segment) writeIndex(drop bool) error {
	s.mu.Lock()
	if s.idx == nil || s.written {
		s.mu.Unlock()
		return nil
	}
	s.build.flushTime(s.idx)
	x := *s.idx
	s.mu.Unlock()
	s.files.Lock()
	defer s.files.Unlock()
	if s.retired {
		return nil
	}
	offsets, times := x.encode(s.size.Load())
	dir := filepath.Dir(s.path)
	failpoint.Hit(failpoint.IndexWrite)
	if err := writeFile(s.log.cfg.FS, fileName(dir, s.base, indexSuffix), offsets); err != nil {
		return err
	}
	if err := writeFile(s.log.cfg.FS, fileName(dir, s.base, timeSuffix), times); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.written = true
	if drop {
		s.idx, s.tail = nil, nil
	}
	return nil
}

// removeFiles removes the files of the segment with the given base offset. The log file goes first, because the next
// Open deletes any index files that a crash leaves without a log file.
func removeFiles(fsys vfs.FS, dir string, base int64) error {
	var errs []error
	for _, suffix := range []string{logSuffix, indexSuffix, timeSuffix} {
		if err := fsys.Remove(fileName(dir, base, suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
