// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// ErrNoFiles reports that the application's stores are in memory, and so have no files.
var ErrNoFiles = errors.New("the stores of this application are in memory: there are no files to copy")

// ErrNoTask reports that the application has no task of that name, or that the task has no stores.
var ErrNoTask = errors.New("no such task with stores")

// A Snapshot lets a client copy the files of this instance's stores while the tasks run, one task at a time. For each
// task it creates a checkpoint of the database, in a directory next to the applications' state:
//
//	<root>/<app>~<random>/   the files of the open checkpoint, mostly hard links
//
// The client reads the checkpoint, so a slow client holds up no task. A Snapshot must be closed. It is safe for
// concurrent use.
type Snapshot struct {
	app   *App
	began time.Time
	tasks atomic.Int64 // opened so far
	bytes atomic.Int64 // sent so far

	mu     sync.Mutex
	open   *TaskFiles
	dir    string // the directory of open
	closed bool
}

// TaskFiles lists the files of a task's stores at one point in time.
type TaskFiles struct {
	Folder string      `json:"folder"` // relative to the root of the backend, with slashes
	Files  []StateFile `json:"files"`
}

// A StateFile is a file of a task's stores.
type StateFile struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	// ID identifies the content: files with the same name and ID are equal. Mutable files have no ID.
	ID string `json:"id,omitzero"`
}

// SnapshotUse counts the tasks and the bytes that snapshots have copied from an instance.
type SnapshotUse struct{ Tasks, Bytes int64 }

// Snapshot starts a snapshot. It can fail with [ErrNoFiles] and [ErrStarting].
func (a *App) Snapshot() (*Snapshot, error) {
	if a.dir.Path == "" {
		return nil, ErrNoFiles
	}
	if a.topics.Load() == nil {
		return nil, ErrStarting
	}
	return &Snapshot{app: a, began: time.Now()}, nil
}

// storedTask is a task that has stores, or a global table.
type storedTask struct {
	id  assign.TaskID
	dir string
}

func (t storedTask) name() string { return filepath.Base(t.dir) }

// storedTasks lists the tasks of the application that have stores, wherever they run, and the global tables.
func (s *Snapshot) storedTasks() []storedTask {
	a := s.app
	known := a.topics.Load()
	var all []storedTask
	for _, sub := range a.plan.Subs {
		for n := int32(0); n < known.Tasks[sub].Partitions && len(sub.Stores) > 0; n++ {
			id := assign.TaskID{Sub: sub.Name, Partition: n}
			all = append(all, storedTask{id, a.stores.TaskDir(id)})
		}
	}
	for _, sub := range a.plan.Globals {
		all = append(all, storedTask{assign.TaskID{Sub: sub.Name, Partition: wholeTopic}, a.stores.GlobalDir(sub.Name)})
	}
	return all
}

// Tasks returns the names of all tasks that have stores, and separately the ones that this instance can copy now.
func (s *Snapshot) Tasks() (all, here []string) {
	all, here = []string{}, []string{}
	for _, t := range s.storedTasks() {
		all = append(all, t.name())
		if _, ok := s.app.parts.byID.Load(t.id); ok {
			here = append(here, t.name())
		}
	}
	return all, here
}

// Open creates a checkpoint of a task's committed state, which replaces the previous checkpoint. The error is
// [ErrNoTask], an [*ElsewhereError], or a disk error.
func (s *Snapshot) Open(ctx context.Context, task string) (*TaskFiles, error) {
	all := s.storedTasks()
	at := slices.IndexFunc(all, func(t storedTask) bool { return t.name() == task })
	if at < 0 {
		return nil, fmt.Errorf("%w: %q", ErrNoTask, task)
	}
	part, err := s.app.Part(all[at].id)
	if err == nil {
		err = part.applyCommitted(ctx)
	}
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, statestore.ErrClosed
	}
	if err := s.removeOpen(); err != nil {
		return nil, err
	}
	s.dir = s.app.dir.NewSnapshotPath()
	if err := os.Mkdir(s.dir, vfs.PrivateDir); err != nil { // private, because the backend creates its subdirectory readable by all
		return nil, fmt.Errorf("create the checkpoint directory: %w", err)
	}
	if err := part.checkpoint(s.checkpointDir()); err != nil {
		return nil, errors.Join(err, s.removeOpen())
	}
	files, err := filesOf(s.app.dir.Path, s.checkpointDir(), all[at].dir)
	if err != nil {
		return nil, errors.Join(err, s.removeOpen())
	}
	s.open = files
	s.tasks.Add(1)
	s.app.stats.snapshotTasks.Add(1)
	return files, nil
}

// File opens a file of the current checkpoint, and returns it with its size. It stays readable after the checkpoint is
// removed. The error is [fs.ErrNotExist] for any name that Open did not list.
func (s *Snapshot) File(name string) (*os.File, int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open != nil {
		for _, f := range s.open.Files {
			if f.Name != name {
				continue
			}
			file, err := os.Open(filepath.Join(s.checkpointDir(), f.Name))
			return file, f.Size, err
		}
	}
	return nil, 0, fmt.Errorf("file %q: %w", name, fs.ErrNotExist)
}

// Sent records that n bytes of files were sent.
func (s *Snapshot) Sent(n int64) {
	s.bytes.Add(n)
	s.app.stats.snapshotBytes.Add(n)
}

// Close removes the checkpoint, and logs what was copied. A second call does nothing.
func (s *Snapshot) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.closed = true
	if err := s.removeOpen(); err != nil {
		s.app.log.Warn("files of a snapshot stay until the next start", "err", err)
	}
	if n := s.tasks.Load(); n > 0 {
		s.app.log.Info("state was copied", "tasks", n, "bytes", s.bytes.Load(), "took", time.Since(s.began))
	}
}

func (s *Snapshot) checkpointDir() string { return filepath.Join(s.dir, "files") }

func (s *Snapshot) removeOpen() error {
	dir := s.dir
	s.open, s.dir = nil, ""
	if dir == "" {
		return nil
	}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove a checkpoint: %w", err)
	}
	return nil
}

// applyCommitted makes the task's worker write its committed state from memory to the database. It does not sync the
// files, because creating the checkpoint syncs them.
func (p *Part) applyCommitted(ctx context.Context) error {
	if p.task == nil { // a global table, which writes to its database on its own schedule
		return nil
	}
	done := make(chan error, 1)
	p.task.do(func(w *worker) {
		if p.Ended() { // its stores may be closed
			done <- &ElsewhereError{Task: p.id}
			return
		}
		for _, st := range p.stores {
			if err := st.Apply(); err != nil {
				err = fmt.Errorf("task %s: %w", p.id, err)
				done <- err
				w.fail(err)
				return
			}
		}
		done <- nil
	})
	select {
	case err := <-done:
		return err
	case <-p.app.done:
		return &ElsewhereError{Task: p.id}
	case <-ctx.Done():
		return fmt.Errorf("wait for the worker of task %s: %w", p.id, context.Cause(ctx))
	}
}

// checkpoint copies the database of the Part's stores to the directory dir, which must not exist.
func (p *Part) checkpoint(dir string) error {
	if len(p.stores) == 0 {
		return fmt.Errorf("task %s: %w", p.id, errors.ErrUnsupported)
	}
	err := p.stores[0].Checkpoint(dir)
	if errors.Is(err, statestore.ErrClosed) {
		return &ElsewhereError{Task: p.id}
	}
	if err != nil {
		return fmt.Errorf("task %s: %w", p.id, err)
	}
	return nil
}

// filesOf lists the files in a checkpoint of the database at root/dir.
func filesOf(root, checkpoint, dir string) (*TaskFiles, error) {
	id, err := dirID(filepath.Join(root, dir))
	if err != nil {
		return nil, fmt.Errorf("identify the files of %s: %w", dir, err)
	}
	entries, err := os.ReadDir(checkpoint)
	if err != nil {
		return nil, fmt.Errorf("list a checkpoint: %w", err)
	}
	t := &TaskFiles{Folder: filepath.ToSlash(dir)}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return nil, fmt.Errorf("list a checkpoint: %w", err)
		}
		if !info.Mode().IsRegular() {
			continue
		}
		f := StateFile{Name: e.Name(), Size: info.Size()}
		if filepath.Ext(f.Name) == ".sst" {
			f.ID = id + "-" + strconv.FormatInt(info.ModTime().UnixNano(), 36)
		}
		t.Files = append(t.Files, f)
	}
	return t, nil
}

// dirID returns a random id for a database's directory, and creates the id at the first snapshot. The id tells apart
// files of the same name in two databases of one task, as on two instances or after a rebuild. If a directory was
// copied along with its id, the files' modification times tell them apart.
func dirID(dir string) (string, error) {
	file := filepath.Join(dir, "ID")
	if b, err := os.ReadFile(file); err == nil && len(strings.TrimSpace(string(b))) == len(rand.Text()) {
		return strings.TrimSpace(string(b)), nil
	}
	id := rand.Text()
	tmp := file + "." + id // two snapshots may get here at once
	if err := os.WriteFile(tmp, []byte(id+"\n"), vfs.PrivateFile); err != nil {
		return "", errors.Join(err, os.Remove(tmp))
	}
	return id, os.Rename(tmp, file)
}
