// SPDX-License-Identifier: Apache-2.0

package file

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/formats"
)

// A watch is one run of a source's task. It holds no file open between two visits, and visits only files that have changed.
type watch struct {
	Source
	task   *connect.Task
	out    connect.Output
	reader *formats.Reader
	places *places
	seen   map[string]visit // by path
}

// A visit is what a task knows of a file since it last opened it.
type visit struct {
	stamp
	original string // the file that this one is a copy of: when that changes, this one may take its place
	waiting  bool   // its last line has no end
}

func newWatch(s Source, task *connect.Task, out connect.Output) *watch {
	return &watch{
		Source: s, task: task, out: out, reader: formats.NewReader(task, s.Format, s.Reading),
		places: &places{out: out, marked: map[connect.Part]place{}}, seen: map[string]visit{},
	}
}

// round sends what is new in the files, and commits.
func (w *watch) round(ctx context.Context, files []entry) error {
	now := make(map[string]stamp, len(files))
	for _, e := range files {
		now[e.path] = e.stamp
	}
	var due []entry
	for _, e := range files {
		last, known := w.seen[e.path]
		replaces := last.original != "" && (now[last.original] != w.seen[last.original].stamp)
		if !known || last.stamp != e.stamp || replaces || last.waiting && w.settled(e.stamp) {
			due = append(due, e)
		} else if last.waiting {
			w.tellOfWait(e)
		}
	}
	maps.DeleteFunc(w.seen, func(path string, _ visit) bool { _, there := now[path]; return !there })
	for _, e := range due {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := w.visit(ctx, e)
		if _, ok := errors.AsType[*formats.FileError](err); ok {
			err = w.task.Reject(connect.Record{Key: []byte(e.path)}, err)
		}
		if err != nil {
			return err
		}
	}
	w.reader.Close()
	return w.places.commit()
}

// settled reports whether a file's last line is whole even without a line end.
func (w *watch) settled(s stamp) bool {
	return !w.Follow || w.LastLine > 0 && time.Since(time.Unix(0, s.Modified)) >= w.LastLine
}

// tellOfWait logs once that a line has waited for long, if nothing will end the wait.
func (w *watch) tellOfWait(e entry) {
	if w.LastLine == 0 && time.Since(time.Unix(0, e.Modified)) > 10*time.Second {
		w.task.Log.Warn("a file's last line waits for its line end: last.line.wait.ms sends it without", "file", e.path)
		w.seen[e.path] = visit{stamp: e.stamp}
	}
}

// An opened file is read up to the size that it had then, so that a busy one can't keep the others waiting.
type opened struct {
	entry
	file    *os.File
	growing bool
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
	return &opened{e, f, !w.settled(e.stamp)}, nil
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

func (w *watch) visit(ctx context.Context, e entry) error {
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
		delete(w.seen, e.path) // it was rotated since the listing: the next has both files, in their order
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
		w.seen[e.path] = visit{stamp: f.stamp, waiting: !ok && f.growing && !e.aside && !f.endsLine()}
		return nil
	}
	grown := known && last.Inode == f.Inode && last.Size < f.Size
	found, err := w.resume(f, id, !grown)
	if w.seen[e.path] = (visit{stamp: f.stamp, original: found.original}); err != nil || !found.read {
		return err
	}
	return w.send(ctx, f, id)
}

// send sends the rest of a file from where the reader is.
func (w *watch) send(ctx context.Context, f *opened, id identity) error {
	mark := func(whole bool) error {
		return w.places.mark(id, place{Position: w.reader.Position(), Path: f.path, Stamp: f.stamp, Whole: whole})
	}
	err := w.reader.Send(ctx, w.out, func() error { return mark(false) })
	if _, ok := errors.AsType[*formats.FileError](err); err != nil && !ok {
		return err
	}
	waiting := f.growing && w.reader.Waiting()
	w.seen[f.path] = visit{stamp: f.stamp, waiting: waiting && err == nil}
	if markErr := mark(err == nil && !waiting); markErr != nil {
		return markErr
	}
	return err
}

// unreadable returns the error of a file whose beginning is unknown, in one task, and only if the path names the file.
func (w *watch) unreadable(e entry, err error) error {
	if e.aside || !w.task.Owns(connect.PartOf("filename", e.path)) {
		return nil
	}
	return err
}
