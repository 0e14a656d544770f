// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// Open opens the log in cfg.Dir, or creates an empty one. The log's checkpoint file holds the recovery point, an offset
// below which all data was durable. After an unclean stop, Open verifies the batches above the recovery point and
// truncates a torn tail. Damage below the recovery point is a [*CorruptError], and nothing is changed. The rules are in
// docs/reference/log.md. Only one Log may be open per directory; the broker's lock on its data directory ensures that.
func Open(cfg Config) (*Log, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	l := &Log{cfg: cfg, producers: newProducers(), stop: make(chan struct{})}
	r := &recovery{l: l}
	if err := r.run(); err != nil {
		for _, s := range r.segs {
			s.drop()
		}
		return nil, fmt.Errorf("open log %s: %w", cfg.Dir, err)
	}
	return l, nil
}

// A recovery loads a log from the files in its directory. It runs on one goroutine, before the log is shared.
type recovery struct {
	l     *Log
	segs  []*segment
	files dirFiles

	marked  bool  // the log has a checkpoint file
	point   int64 // the recovery point in that file, if there is one
	start   int64 // log start offset
	durable int64 // offsets below this were durable
	clean   bool  // the log was closed cleanly, so nothing needs a check
	last    int64 // after a clean stop, the base offset of the last segment
	lastLen int64 // after a clean stop, the size of the last segment
	from    int64 // where the scan of batch headers begins
	gone    int   // number of leading segments to remove, left by an interrupted deletion
	checked int64 // bytes of the batches above the recovery point
	torn    bool  // the log was truncated

	snapshot int64 // offset of the loaded producer snapshot, or -1
	known    int64 // the producer state is loaded up to this offset
}

func (r *recovery) run() error {
	for _, step := range []func() error{
		r.makeDir, r.completeSwaps, r.readMarks, r.loadProducers, r.openSegments, r.loadEpochs, r.scan, r.finish,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// makeDir creates the directory if needed, and lists its files.
func (r *recovery) makeDir() error {
	fsys, dir := r.l.cfg.FS, r.l.cfg.Dir
	if _, err := fsys.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if err := fsys.MkdirAll(dir, dirPerm); err != nil {
			return err
		}
	}
	var err error
	r.files, err = r.l.listFiles()
	return err
}

// readMarks reads the checkpoints and the clean-stop marker, if there is one.
func (r *recovery) readMarks() error {
	l := r.l
	start, durable, err := l.readCheckpoint(r.files.moved)
	switch {
	case err == nil:
		r.marked, r.point, r.start, r.durable = true, durable, start, durable
	case len(r.files.segments) == 0 && errors.Is(err, fs.ErrNotExist): // a new log
	case len(r.files.segments) == 0 && errors.Is(err, errMark): // the next offset is lost
		return &CorruptError{File: filepath.Join(l.cfg.Dir, checkpointName), Cause: err}
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, errMark):
		r.start, r.durable = r.files.segments[0], r.files.segments[0]
		l.cfg.Logger.Warn("no usable checkpoint: all batches are checked", "dir", l.cfg.Dir, "cause", err)
	default:
		return err
	}
	if err := r.readCleaned(); err != nil {
		return err
	}
	mark, cerr := l.readMark(cleanName, cleanMagic, cleanFields)
	if errors.Is(cerr, fs.ErrNotExist) {
		return nil
	}
	if cerr == nil && err == nil && mark[0] >= r.start {
		r.clean, r.durable, r.last, r.lastLen = true, mark[0], mark[1], mark[2]
	}
	// The removal is not synced, so a crash may bring the clean-stop marker back. That is harmless: the marker holds
	// the base offset and length of the last segment, and is ignored if they have changed.
	if err := l.cfg.FS.Remove(filepath.Join(l.cfg.Dir, cleanName)); err != nil {
		return fmt.Errorf("remove the clean-stop marker: %w", err)
	}
	return nil
}

// readCleaned reads how far the log was compacted. A missing file means that the log was never compacted. If the file
// is unreadable, offset gaps are allowed up to the recovery point.
func (r *recovery) readCleaned() error {
	l := r.l
	mark, err := l.readMark(cleanerName, cleanerMagic, cleanerFields)
	switch {
	case err == nil:
		l.cleaned.Store(mark[0])
		l.sparse.Store(mark[1])
	case errors.Is(err, errMark):
		l.sparse.Store(r.durable)
		l.cfg.Logger.Warn("unusable cleaner checkpoint: the log will be compacted from its start", "dir", l.cfg.Dir)
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("read cleaner checkpoint: %w", err)
	}
	return nil
}

// loadProducers loads the newest usable producer snapshot.
func (r *recovery) loadProducers() error {
	l := r.l
	r.snapshot = -1
	for _, at := range slices.Backward(r.files.snapshots) {
		if at > r.durable {
			continue // it describes batches that may be lost
		}
		b, err := readFile(l.cfg.FS, fileName(l.cfg.Dir, at, snapshotSuffix), 1<<30)
		if err == nil {
			err = l.producers.decode(b, at)
		}
		if err == nil {
			r.snapshot = at
			return nil
		}
		l.cfg.Logger.Warn("unusable producer snapshot", "dir", l.cfg.Dir, "offset", at, "cause", err)
	}
	return nil
}

// openSegments opens the segment files. It deletes segments that lie wholly below both the log start offset and the
// producer snapshot, because a crash has interrupted their removal.
func (r *recovery) openSegments() error {
	l, bases := r.l, r.files.segments
	if len(bases) > 1 && bases[1] <= r.start {
		if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil { // a killed process may not have synced the checkpoint's name
			return err
		}
	}
	for len(bases) > 1 && bases[1] <= min(r.start, r.snapshot) {
		if err := removeFiles(l.cfg.FS, l.cfg.Dir, bases[0]); err != nil {
			return err
		}
		bases = bases[1:]
	}
	for _, base := range bases {
		s, err := l.openSegment(base)
		if err != nil {
			return err
		}
		r.segs = append(r.segs, s)
	}
	if n := len(r.segs); r.clean && (n == 0 || r.segs[n-1].base != r.last || r.segs[n-1].size.Load() != r.lastLen) {
		r.clean = false
		l.cfg.Logger.Warn("files changed since the clean stop", "dir", l.cfg.Dir)
	}
	return nil
}

// loadEpochs reads the file of leader epochs. Without that file, the later scan rebuilds the epochs from the batches.
// loadEpochs also sets r.from, the start of the scan, which depends on that file and on the producer snapshot.
func (r *recovery) loadEpochs() error {
	r.from = math.MaxInt64
	l := r.l
	b, err := readFile(l.cfg.FS, filepath.Join(l.cfg.Dir, epochsName), maxEpochsBytes)
	if err == nil {
		l.epochs.list, err = decodeEpochs(b)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			l.cfg.Logger.Warn("rebuild leader epochs", "dir", l.cfg.Dir, "cause", err)
			l.epochs.dirty = true // rewrite a bad file; a missing one is written with the first epoch
		}
		r.from = r.start
	}
	r.known = r.snapshot
	if r.snapshot < 0 {
		r.known = r.start
		if len(r.segs) > 0 {
			r.known = min(r.start, r.segs[0].base) // includes deleted records whose segment still exists
		}
	}
	r.from = min(r.from, r.known)
	if !r.clean {
		r.from = min(r.from, r.durable)
	}
	return nil
}

// scan reads the batches starting at the offset r.from, and truncates the log where it is torn.
func (r *recovery) scan() error {
	want := r.start
	if len(r.segs) > 0 && r.segs[0].base < want {
		want = r.segs[0].base
	}
	for i, s := range r.segs {
		last := i == len(r.segs)-1
		if i == 0 && s.base > want { // compaction never removes the first segment
			return r.cut(0, false, &CorruptError{File: s.path, Offset: want, Cause: fmt.Errorf("segment begins at offset %d", s.base)})
		}
		if !last && r.segs[i+1].base <= r.from {
			want = r.segs[i+1].base
			continue
		}
		if s.base <= r.start && !r.meets(s.base, want) {
			r.gone, want = i, s.base // the removal of earlier segments was interrupted
		}
		var next int64
		var err error
		switch {
		case !r.meets(s.base, want):
			err = &CorruptError{File: s.path, Offset: want, Cause: fmt.Errorf("segment begins at offset %d", s.base)}
		case last && r.clean && r.from >= r.durable:
			next, err = r.loadLast(s)
		default:
			next, err = r.scanSegment(s)
		}
		if ce, ok := errors.AsType[*CorruptError](err); ok {
			if !last && r.segs[i+1].base <= r.start {
				r.gone, want = i+1, r.segs[i+1].base // the segment is below the log start offset
				continue
			}
			return r.cut(i, r.meets(s.base, want), ce)
		}
		if err != nil {
			return err
		}
		want = next
	}
	r.l.end.Store(want)
	return r.checkEnd(want)
}

// meets reports whether a segment with the given base offset may come next, if the expected offset is want. The offsets
// may differ, because compaction may have removed the batches in between.
func (r *recovery) meets(base, want int64) bool {
	return base == want || base > want && base <= r.l.sparse.Load()
}

// mustHave reports whether any record at or above offset was durable and not deleted. If so, a log that ends at offset
// is damaged. Deleted records do not count, because a crash during their removal may leave any of their segments.
func (r *recovery) mustHave(offset int64) bool {
	return offset < r.durable && r.start < r.durable
}

// checkEnd returns an error if the log ends before its recovery point, even though no damage was seen.
func (r *recovery) checkEnd(end int64) error {
	if !r.mustHave(end) {
		return nil
	}
	e := &CorruptError{File: r.l.cfg.Dir, Offset: end, Cause: fmt.Errorf("log ends, but was durable up to offset %d", r.durable)}
	if n := len(r.segs); n > 0 {
		e.File, e.Position = r.segs[n-1].path, r.segs[n-1].size.Load()
	}
	return e
}

// loadLast loads the last segment after a clean stop, and returns the log end offset. It scans the segment only if the
// indexes are unusable.
func (r *recovery) loadLast(s *segment) (int64, error) {
	x, err := s.readIndex()
	if err == nil {
		err = r.checkIndex(s, x)
	}
	if err != nil {
		r.l.cfg.Logger.Warn("rebuild index of segment", "file", s.path, "cause", err)
		return r.scanSegment(s)
	}
	s.idx, s.written = x, true
	if n := len(x.times); n > 0 {
		s.build.max, s.build.any = x.times[n-1], true
		s.max, s.hasMax = s.build.max, true
	}
	s.build.since = s.size.Load()
	if n := len(x.offsets); n > 0 {
		s.build.since -= int64(x.offsets[n-1].pos)
	}
	return r.durable, nil
}

// checkIndex verifies the last entries of the last segment's indexes, which appends will extend.
func (r *recovery) checkIndex(s *segment, x *indexes) error {
	n := len(x.times)
	if n == 0 {
		return nil // the segment is empty
	}
	if err := s.acquire(); err != nil {
		return err
	}
	defer s.release()
	if m := len(x.offsets); m > 0 {
		if _, err := s.walkAt(x.offsets[m-1], int64(x.offsets[m-1].rel)); err != nil {
			return err
		}
	}
	return s.checkTime(x, x.times[n-1])
}

// scanSegment reads one segment's batches, builds its indexes, and checks the CRCs above the recovery point. It returns
// the offset after the last batch.
func (r *recovery) scanSegment(s *segment) (int64, error) {
	if err := s.acquire(); err != nil {
		return 0, err
	}
	defer s.release()
	w := newWalker(s, 0, s.base, s.size.Load(), scanWindow)
	s.idx = &indexes{lead: unknownLead}
	if s.base >= r.known {
		s.idx.lead = 0
		if open := r.l.producers.open(); len(open) > 0 {
			s.idx.lead = s.base - open[0].First
		}
	}
	for {
		h, pos, err := w.next()
		if errors.Is(err, io.EOF) {
			return w.want, nil
		}
		if err != nil {
			return 0, err
		}
		if h.NextOffset() > r.durable {
			if err := w.checkCRC(&h, pos); err != nil {
				return 0, err
			}
			r.checked += int64(h.Length)
		}
		s.add(&h, pos)
		if err := r.replay(s, w, &h, pos); err != nil {
			return 0, err
		}
		r.l.epochs.assign(h.LeaderEpoch, h.BaseOffset)
	}
}

// replay applies a batch to the producer state and to the index of aborted transactions.
func (r *recovery) replay(s *segment, w *walker, h *recordbatch.Header, pos int64) error {
	if !h.Control() {
		if h.BaseOffset >= r.known {
			r.l.producers.update(h, 0)
		}
		return nil
	}
	e, err := w.marker(h, pos)
	if errors.Is(err, errNoMarker) {
		return nil
	}
	if err != nil {
		return err
	}
	s.end(&e, h.BaseOffset)
	if h.BaseOffset >= r.known {
		r.l.producers.end(&e.Marker, 0)
	}
	return nil
}

// cut truncates the log at the damage. If keep is set, segment i keeps its bytes before the damage. Otherwise segment i
// is removed. All later segments are removed. If durable records would be lost, cut changes nothing and returns the
// damage as an error.
func (r *recovery) cut(i int, keep bool, damage *CorruptError) error {
	if r.mustHave(damage.Offset) {
		return damage
	}
	l := r.l
	var lost int64
	if keep {
		s := r.segs[i]
		lost = s.size.Load() - damage.Position
		if err := s.truncate(damage.Position); err != nil {
			return fmt.Errorf("truncate %s: %w", s.path, err)
		}
		s.size.Store(damage.Position)
		i++
	}
	gone := r.segs[i:]
	r.segs = r.segs[:i:i]
	for _, s := range gone {
		lost += s.size.Load()
		s.drop()
		if err := removeFiles(l.cfg.FS, l.cfg.Dir, s.base); err != nil {
			return err
		}
	}
	l.cfg.Logger.Warn("log ends in a torn write and is truncated", "file", damage.File, "position", damage.Position, "offset", damage.Offset,
		"bytes", lost, "segments", len(gone), "cause", damage.Cause)
	l.end.Store(damage.Offset)
	r.torn = true
	return nil
}

// finish makes the recovered state durable, so that appends can build on it, and installs the segments in the log.
func (r *recovery) finish() error {
	l := r.l
	if end := l.end.Load(); end < r.start {
		// Only records below the log start offset are left: restart the log at that offset.
		r.gone = len(r.segs)
		l.end.Store(r.start)
	}
	for _, s := range r.segs[:r.gone] {
		s.drop()
		if err := removeFiles(l.cfg.FS, l.cfg.Dir, s.base); err != nil {
			return err
		}
	}
	r.segs = r.segs[r.gone:]
	if len(r.segs) == 0 {
		s, err := l.createSegment(l.end.Load())
		if err != nil {
			return err
		}
		r.segs = []*segment{s}
	}
	if err := r.removeStale(); err != nil {
		return err
	}
	l.start.Store(r.start)
	l.epochs.truncate(l.end.Load())
	l.epochs.deleteBefore(r.start)
	if err := r.sync(); err != nil {
		return err
	}
	if err := r.readAge(r.segs[len(r.segs)-1]); err != nil {
		return err
	}
	for _, t := range l.producers.open() {
		l.transactions.begin(span{producer: t.ProducerID, first: t.First, marker: -1})
	}
	l.publish(r.segs)
	l.covered.Store(r.snapshot)
	l.flush.upTo.Store(l.end.Load())
	l.watch.recent.Store(l.end.Load())
	l.watch.aging.Store(l.end.Load())
	l.mayBeShort = r.torn || !r.marked
	return nil
}

// removeStale removes unfinished files, and snapshots that may describe lost batches. Once new batches reuse their
// offsets, such a snapshot would look valid.
func (r *recovery) removeStale() error {
	l := r.l
	for _, name := range r.files.strays {
		if err := l.cfg.FS.Remove(filepath.Join(l.cfg.Dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	for _, at := range r.files.snapshots {
		if at <= r.durable {
			continue
		}
		if err := l.cfg.FS.Remove(fileName(l.cfg.Dir, at, snapshotSuffix)); err != nil {
			return err
		}
	}
	return nil
}

// readAge sets the segment's age from the timestamp of its first batch.
func (r *recovery) readAge(s *segment) error {
	if s.size.Load() == 0 {
		return nil
	}
	if err := s.acquire(); err != nil {
		return err
	}
	defer s.release()
	h, _, err := newWalker(s, 0, s.base, s.size.Load(), recordbatch.HeaderSize).next()
	if err != nil {
		return err
	}
	s.firstSeen = max(0, h.MaxTimestamp)
	return nil
}
