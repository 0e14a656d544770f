// SPDX-License-Identifier: Apache-2.0

package running

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/history/savepoint"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// A snapshotDir is the directory into which "app snapshot" copies an application's stores. It has the layout of a
// program's data directory:
//
//	state/LOCK                                 locked during writes; a program that uses the directory locks it too
//	state/<cluster id>/<app>/<task>/           the files of a task's stores
//	state/<cluster id>/<app>/<task>/SNAPSHOT   the list of those files: a savedTask
//	state/<cluster id>/<app>~new/              a snapshot that is being written
//	savepoint/<app>/                           the savepoint: see package savepoint
//
// A new snapshot is written in full, with hard links to the immutable store files that the previous snapshot already
// has. It then replaces the previous snapshot atomically. Application names never contain "~".
type snapshotDir struct {
	dir, app string
	fresh    bool // dir was empty
	lock     io.Closer
	cluster  string // the cluster's subdirectory; "" until the first task's files are listed
	saved    map[string]bool
}

// taskFiles is an instance's listing of the files of a task.
type taskFiles struct {
	Folder string      `json:"folder"`
	Files  []stateFile `json:"files"`
}

type stateFile struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	ID   string `json:"id,omitzero"` // identifies the content; "" if the file may change
}

// A savedTask lists the files in a task's directory.
type savedTask struct {
	Time  time.Time   `json:"time"`
	Files []stateFile `json:"files"`
}

const (
	savedFile  = "SNAPSHOT"
	newMark    = "~new"
	beforeMark = "~before"
)

// A diskError is an I/O error in the snapshot directory. It ends the command.
type diskError struct {
	dir string
	err error
}

func (e *diskError) Error() string {
	if vfs.IsFull(e.err) {
		return fmt.Sprintf("the disk of %s is full; any previous snapshot is intact (%v)", e.dir, e.err)
	}
	return e.err.Error()
}

func (e *diskError) Unwrap() error { return e.err }

// openSnapshotDir creates the directory, or opens one that contains only earlier snapshots.
func openSnapshotDir(dir, app string) (*snapshotDir, error) {
	if app == "" || !filepath.IsLocal(app) || strings.ContainsAny(app, `/\~`) {
		return nil, fmt.Errorf("%q is not the name of an application", app)
	}
	f := &snapshotDir{dir: dir, app: app, fresh: true, saved: map[string]bool{}}
	if err := f.check(); err != nil {
		return nil, err
	}
	root := filepath.Join(dir, "state")
	if err := os.MkdirAll(root, vfs.PrivateDir); err != nil {
		return nil, &diskError{dir, err}
	}
	var err error
	f.lock, err = vfs.OS{}.Lock(filepath.Join(root, "LOCK"))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("%s is in use, by a program that runs on it or by another snapshot", dir)
	}
	if err != nil {
		return nil, &diskError{dir, err}
	}
	if err := f.recover(); err != nil {
		return nil, errors.Join(&diskError{dir, err}, f.close())
	}
	return f, nil
}

// check rejects a directory that contains anything but snapshots.
func (f *snapshotDir) check() error {
	for _, at := range []string{f.dir, filepath.Join(f.dir, "state")} {
		entries, err := os.ReadDir(at)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return &diskError{f.dir, err}
		}
		for _, e := range entries {
			f.fresh = false
			switch name := e.Name(); {
			case at == f.dir && ((name == "state" || name == savepoint.Subdirectory) && e.IsDir() || name == "lost+found"), at != f.dir && (e.IsDir() || name == "LOCK"):
			case at != f.dir && strings.HasSuffix(name, ".instance"):
				return fmt.Errorf("%s is the data directory of an instance (it has state/%s): choose another directory for the snapshot, and start programs from a copy of it", f.dir, name)
			default:
				return fmt.Errorf("%s has something else in it (%s): a snapshot needs an empty directory, or one with earlier snapshots", f.dir, name)
			}
		}
	}
	return nil
}

// recover cleans up after a command that was killed.
func (f *snapshotDir) recover() error {
	clusters, err := os.ReadDir(filepath.Join(f.dir, "state"))
	if err != nil {
		return err
	}
	for _, c := range clusters {
		whole := filepath.Join(f.dir, "state", c.Name(), f.app)
		if _, err := os.Stat(whole); errors.Is(err, fs.ErrNotExist) {
			if err := os.Rename(whole+beforeMark, whole); err != nil && !errors.Is(err, fs.ErrNotExist) && c.IsDir() {
				return err
			}
		}
		if err := errors.Join(os.RemoveAll(whole+beforeMark), os.RemoveAll(whole+newMark)); err != nil && c.IsDir() {
			return err
		}
	}
	return nil
}

// path returns the directory of the application's snapshot, with mark appended to its name. mark is "", newMark or
// beforeMark.
func (f *snapshotDir) path(mark string) string {
	return filepath.Join(f.dir, "state", f.cluster, f.app+mark)
}

// A copied holds the file and byte counts of one copied task.
type copied struct {
	Task         string `json:"task"`
	Files        int    `json:"files"`
	Bytes        int64  `json:"bytes"`
	FetchedFiles int    `json:"fetchedFiles"`
	FetchedBytes int64  `json:"fetchedBytes"`
}

// save writes the files of a task into the new snapshot. It links the files that the previous snapshot has, and fetches
// the others.
func (f *snapshotDir) save(task string, t *taskFiles, now time.Time, fetch func(stateFile, io.Writer) error) (copied, error) {
	c := copied{Task: task}
	if err := f.place(task, t); err != nil {
		return c, err
	}
	old, to := filepath.Join(f.path(""), task), filepath.Join(f.path(newMark), task)
	if err := errors.Join(os.RemoveAll(to), os.MkdirAll(to, vfs.PrivateDir)); err != nil { // removes the remains of a failed attempt
		return c, &diskError{f.dir, err}
	}
	have := map[stateFile]bool{}
	for _, s := range readSaved(old).Files {
		have[s] = s.ID != ""
	}
	for _, s := range t.Files {
		c.Files++
		c.Bytes += s.Size
		if have[s] && f.link(filepath.Join(old, s.Name), filepath.Join(to, s.Name), s.Size) == nil {
			continue
		}
		if err := f.write(filepath.Join(to, s.Name), func(w io.Writer) error { return fetch(s, w) }); err != nil {
			return c, err
		}
		c.FetchedFiles++
		c.FetchedBytes += s.Size
	}
	text, err := json.Marshal(savedTask{now.UTC().Truncate(time.Second), t.Files})
	if err == nil {
		err = f.write(filepath.Join(to, savedFile), func(w io.Writer) error { return writeAll(w, text) })
	}
	if err != nil {
		return c, err
	}
	if err := (vfs.OS{}).SyncDir(to); err != nil {
		return c, &diskError{f.dir, err}
	}
	f.saved[task] = true
	return c, nil
}

// place validates the file names that an instance has sent, so that none points outside the directory. It also sets
// f.cluster.
func (f *snapshotDir) place(task string, t *taskFiles) error {
	parts := strings.Split(t.Folder, "/")
	plain := len(parts) == 3 && parts[1] == f.app && parts[2] == task
	for _, s := range t.Files {
		parts = append(parts, s.Name)
		plain = plain && s.Name != savedFile
	}
	for _, name := range parts {
		plain = plain && filepath.IsLocal(name) && name != "." && !strings.ContainsAny(name, `/\~`)
	}
	if !plain {
		return fmt.Errorf("the instance lists files that are not stores of %s", f.app)
	}
	if f.cluster != "" && f.cluster != parts[0] {
		return fmt.Errorf("the instances run on different clusters: %s and %s", f.cluster, parts[0])
	}
	f.cluster = parts[0]
	return nil
}

func readSaved(folder string) (s savedTask) {
	text, err := os.ReadFile(filepath.Join(folder, savedFile))
	if err != nil || json.Unmarshal(text, &s) != nil {
		return savedTask{}
	}
	return s
}

// link hard-links a file of the previous snapshot, or copies it if that fails.
func (f *snapshotDir) link(from, to string, size int64) error {
	info, err := os.Lstat(from)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || info.Size() != size {
		return fs.ErrInvalid
	}
	if err := os.Link(from, to); err == nil {
		return nil
	}
	src, err := os.Open(from) // the file system does not support hard links
	if err != nil {
		return err
	}
	defer src.Close()
	return f.write(to, func(w io.Writer) error {
		_, err := io.Copy(w, src)
		return err
	})
}

// diskWriter wraps write errors in a diskError, so that they are not mistaken for network errors.
type diskWriter struct {
	dir string
	f   *os.File
}

func (w diskWriter) Write(b []byte) (int, error) {
	n, err := w.f.Write(b)
	if err != nil {
		err = &diskError{w.dir, err}
	}
	return n, err
}

// write creates a file, fills it and syncs it.
func (f *snapshotDir) write(name string, fill func(io.Writer) error) error {
	file, err := os.Create(name)
	if err != nil {
		return &diskError{f.dir, err}
	}
	if err := fill(diskWriter{f.dir, file}); err != nil {
		return errors.Join(err, file.Close())
	}
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return &diskError{f.dir, err}
	}
	return nil
}

func writeAll(w io.Writer, b []byte) error {
	_, err := w.Write(b)
	return err
}

// finish replaces the previous snapshot with the new one. Tasks that could not be copied keep their previous files.
func (f *snapshotDir) finish(missing []string) error {
	if len(f.saved) == 0 {
		return nil
	}
	for _, task := range missing {
		if err := f.keep(task); err != nil {
			return &diskError{f.dir, err}
		}
	}
	if err := f.replace(); err != nil {
		return &diskError{f.dir, err}
	}
	return nil
}

// keep carries a task over from the previous snapshot.
func (f *snapshotDir) keep(task string) error {
	old, to := filepath.Join(f.path(""), task), filepath.Join(f.path(newMark), task)
	if err := os.RemoveAll(to); err != nil { // a partial copy
		return err
	}
	entries, err := os.ReadDir(old)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = os.MkdirAll(to, vfs.PrivateDir)
	}
	for _, e := range entries {
		info, infoErr := e.Info()
		if err = errors.Join(err, infoErr); err != nil {
			return err
		}
		err = f.link(filepath.Join(old, e.Name()), filepath.Join(to, e.Name()), info.Size())
	}
	if err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(to)
}

func (f *snapshotDir) replace() error {
	disk := vfs.OS{}
	next, now := f.path(newMark), f.path("")
	if err := disk.SyncDir(next); err != nil {
		return err
	}
	gone := next
	_, err := os.Stat(now)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		gone, err = "", disk.Rename(next, now)
	case err == nil:
		if err = vfs.Exchange(next, now); errors.Is(err, errors.ErrUnsupported) {
			// A program that starts between these two renames rebuilds its state.
			gone = f.path(beforeMark)
			if err = disk.Rename(now, gone); err == nil {
				err = disk.Rename(next, now)
			}
		}
	}
	if err != nil {
		return err
	}
	for _, dir := range []string{filepath.Dir(now), filepath.Join(f.dir, "state"), f.dir} {
		if err := disk.SyncDir(dir); err != nil {
			return err
		}
	}
	if gone == "" {
		return nil
	}
	return os.RemoveAll(gone)
}

// close removes an unfinished snapshot, and unlocks the directory.
func (f *snapshotDir) close() error {
	var err error
	switch {
	case f.cluster != "":
		err = os.RemoveAll(f.path(newMark))
	case f.fresh: // nothing was copied
		for _, name := range []string{"state/LOCK", "state", "."} {
			_ = os.Remove(filepath.Join(f.dir, name)) // only if it is empty
		}
	}
	return errors.Join(err, f.lock.Close())
}
