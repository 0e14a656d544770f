// SPDX-License-Identifier: Apache-2.0

package file

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/sourcefile"
	"github.com/millrace/millrace/internal/encoding/formats"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A watch is one run of a source task, which scans the source's files once, or repeatedly with the option "follow". A
// scan visits (opens and reads) only the files that have changed. No file stays open between visits.
type watch struct {
	Source
	task        *connect.Task
	out         connect.Output
	reader      *formats.Reader
	checkpoints *checkpoints
	seen        map[string]visit // by path
	rotates     bool             // the source's path is a file or pattern, which a rotated file may not match
	before      map[string]stamp // sizes and times at the start of the run; set only without "follow"
}

// A visit is the state of a file when the task last opened it.
type visit struct {
	stamp
	original string // if the file is a copy, the original's path; a change to the original makes this file due again
	waiting  bool   // the file's last line is unterminated and has not been sent
}

func newWatch(s Source, task *connect.Task, out connect.Output) *watch {
	if s.birth == nil {
		s.birth = birth
	}
	return &watch{
		Source: s, task: task, out: out, reader: formats.NewReader(task.Log, s.Format, s.Reading),
		checkpoints: &checkpoints{out: out, marked: map[connect.Part]checkpoint{}}, seen: map[string]visit{},
	}
}

// scan sends the new records in the files, and commits.
func (w *watch) scan(ctx context.Context, files []entry) error {
	now := make(map[string]stamp, len(files))
	for _, e := range files {
		now[e.path] = e.stamp
	}
	observations, err := w.findRotations(files)
	if err != nil {
		return err
	}
	var due []entry
	for _, e := range files {
		last, known := w.seen[e.path]
		replaces := last.original != "" && (now[last.original] != w.seen[last.original].stamp)
		if !known || last.stamp != e.stamp || e.missed || replaces || last.waiting && w.settled(e) {
			due = append(due, e)
		} else if last.waiting {
			w.warnHeldLine(e)
		}
	}
	maps.DeleteFunc(w.seen, func(path string, _ visit) bool { _, there := now[path]; return !there })
	// A file that seems to have been replaced is visited again at the end. If the old file was only renamed by log
	// rotation, it is thus visited first, and keeps its stored position.
	for i, first := 0, len(due); i < len(due); i++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := w.visit(ctx, due[i], i >= first)
		if i < first && errors.Is(err, errLater) {
			due = append(due, due[i])
		} else if err := w.reject(due[i].path, err); err != nil {
			return err
		}
	}
	w.reader.Close()
	for path, seen := range observations {
		if err := w.out.Mark(w.observationPart(path), seen); err != nil {
			return err
		}
	}
	return w.checkpoints.commit()
}

// reject handles an error in reading a file. It skips a [formats.FileError] if the connector tolerates errors, and
// otherwise returns the error.
func (w *watch) reject(path string, err error) error {
	if _, ok := errors.AsType[*formats.FileError](err); ok {
		return w.task.Reject(connect.Record{Key: []byte(path)}, err)
	}
	return err
}

// findRotations returns the current state of each changed file that matches the path. It also flags as missed the files
// that log rotation has created since the last scan, so that they are read.
func (w *watch) findRotations(files []entry) (map[string]*observation, error) {
	if !w.rotates {
		return nil, nil
	}
	observations, siblings := map[string]*observation{}, []*entry(nil)
	for i := range files {
		if files[i].sibling {
			siblings = append(siblings, &files[i])
		}
	}
	for _, e := range files {
		if last, known := w.seen[e.path]; e.sibling || known && last.stamp == e.stamp {
			continue
		}
		now, err := w.findMissed(e, siblings)
		if err := w.reject(e.path, err); err != nil {
			return nil, err
		}
		if now != nil {
			observations[e.path] = now
		}
	}
	return observations, nil
}

// quietTime is how long a run without "follow" waits for another process to finish a file's last line.
const quietTime = 2 * time.Second

// awaitWriters records the files' stamps, and waits if a recently written file ends with an unterminated line. A file
// that changes after this point counts as still being written.
func (w *watch) awaitWriters(ctx context.Context, path string) error {
	files, _ := list(path) // the scan's own listing reports errors
	w.before = make(map[string]stamp, len(files))
	quiet, wait := cmp.Or(w.LastLine, quietTime), time.Duration(0)
	for _, e := range files {
		w.before[e.path] = e.stamp
		left := min(quiet, quiet-e.age())
		if e.sibling || left <= wait {
			continue
		}
		if f, err := w.open(e); err == nil {
			if !f.endsLine() {
				wait = left
			}
			_ = f.file.Close() // it was only read
		}
	}
	if backoff.Sleep(ctx, wait) != nil {
		return ctx.Err()
	}
	return nil
}

func (s stamp) age() time.Duration { return time.Since(time.Unix(0, s.Modified)) }

// settled reports whether a file's last line counts as complete even without a line ending.
func (w *watch) settled(e entry) bool {
	if !w.Follow {
		return w.before[e.path] == e.stamp
	}
	return w.LastLine > 0 && e.age() >= w.LastLine
}

// warnLastLine logs, in a run without "follow", that a file's last line may be incomplete. The two flags say whether
// the line was left for the next run, or was sent.
func (w *watch) warnLastLine(f *opened, left, sent bool) {
	switch {
	case w.Follow:
	case left:
		w.task.Log.Warn("a file is still being written: its last line is left for the next run", "file", f.path)
	case sent && f.age() < time.Minute:
		w.task.Log.Warn("the last line of a file that was just written is sent without a line end: set follow=true if more is coming", "file", f.path)
	}
}

// warnHeldLine warns once if an unterminated last line has been held back for a long time, and the option
// "last.line.wait.ms" is not set to release it.
func (w *watch) warnHeldLine(e entry) {
	if w.LastLine == 0 && e.age() > 10*time.Second {
		w.task.Log.Warn("a file's last line has no newline yet and is held back: set last.line.wait.ms to send it anyway", "file", e.path)
		w.seen[e.path] = visit{stamp: e.stamp}
	}
}

// An opened is an open file. It is read only up to the size that it had when it was opened, so that a busy file cannot
// starve the others.
type opened struct {
	entry
	file    *os.File
	growing bool
	born    int64 // the file's creation time; see birth
}

func (w *watch) open(e entry) (*opened, error) {
	f, err := os.Open(e.path)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	e.stamp = stampOf(info)
	return &opened{e, f, !w.settled(e), w.birth(f, info)}, nil
}

func (o *opened) fromStart() formats.File {
	return formats.File{Name: o.path, Content: io.NewSectionReader(o.file, 0, o.Size), Growing: o.growing}
}

// endsLine reports whether the file is empty or ends with a line end.
func (o *opened) endsLine() bool {
	var last [1]byte
	_, err := o.file.ReadAt(last[:], max(0, o.Size-1))
	return err != nil || last[0] == '\n' || last[0] == '\r'
}

func (w *watch) visit(ctx context.Context, e entry, again bool) error {
	last, known := w.seen[e.path]
	f, err := w.open(e)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if w.seen[e.path] = (visit{stamp: e.stamp}); err != nil {
		return w.unreadable(e, err)
	}
	defer f.file.Close()
	if f.Inode != e.Inode {
		delete(w.seen, e.path) // the file was rotated since the listing; the next listing has both files, in order
		if w.Follow {
			return nil
		}
	}
	beginning, ok, err := formats.Beginning(f.fromStart(), w.Format, w.Reading)
	if err != nil {
		return w.unreadable(e, err)
	}
	id := identify(f.entry, beginning)
	if !ok || !w.task.Owns(id.byBeginning) {
		waiting := !ok && f.growing && !e.sibling && !f.endsLine()
		w.seen[e.path] = visit{stamp: f.stamp, waiting: waiting}
		w.warnLastLine(f, waiting, false)
		return nil
	}
	grown := known && last.Inode == f.Inode && last.Size < f.Size
	found, err := w.resume(f, id, !grown, again)
	if w.seen[e.path] = (visit{stamp: f.stamp, original: found.original}); err != nil || !found.read {
		return err
	}
	return w.send(ctx, f, id, found.moved)
}

// send sends the rest of a file from the reader's position.
func (w *watch) send(ctx context.Context, f *opened, id identity, moved *checkpoint) error {
	mark := func(whole bool) error {
		return w.checkpoints.mark(id, checkpoint{Position: w.reader.Position(), Path: f.path, Stamp: f.stamp, Born: f.born, Whole: whole})
	}
	if moved != nil {
		if err := cmp.Or(mark(false), w.checkpoints.forget(id, *moved)); err != nil {
			return err
		}
	}
	err := w.reader.Send(ctx, sourcefile.Output(w.task, w.out), func() error { return mark(false) })
	if _, ok := errors.AsType[*formats.FileError](err); err != nil && !ok {
		return err
	}
	waiting := f.growing && w.reader.Waiting()
	w.seen[f.path] = visit{stamp: f.stamp, waiting: waiting && err == nil}
	w.warnLastLine(f, waiting && err == nil, w.reader.Unterminated())
	if markErr := mark(err == nil && !waiting); markErr != nil {
		return markErr
	}
	return err
}

// unreadable handles the error of a file whose beginning cannot be read. It returns the error in only one of the tasks,
// and only if the file matches the source's path.
func (w *watch) unreadable(e entry, err error) error {
	if e.sibling || !w.task.Owns(connect.PartOf("filename", e.path)) {
		return nil
	}
	return err
}
