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
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/state"
)

// ErrNoFiles says that the stores of an application are in memory, and so have no files.
var ErrNoFiles = errors.New("the stores of this application are in memory: there are no files to copy")

// ErrNoTask says that an application has no task of a name, or none with stores.
var ErrNoTask = errors.New("no such task with stores")

// A Snapshot lets somebody copy the files of this instance's stores while its tasks run, one task at a time. Each task
// is a checkpoint of its DB, in a folder of its own beside the applications' state:
//
//	<root>/<app>~<random>/   the files of the open checkpoint, mostly hard links
//
// Files are read there, so a slow reader holds up nobody. It must be closed. Safe for concurrent use.
type Snapshot struct {
	app   *App
	began time.Time
	tasks atomic.Int64 // that were opened
	bytes atomic.Int64 // of files that were read

	mu     sync.Mutex
	open   *TaskFiles
	dir    string // of open
	closed bool
}

// TaskFiles are the files of a task's stores, as of one moment.
type TaskFiles struct {
	Folder string      `json:"folder"` // relative to the root of the backend, with slashes
	Files  []StateFile `json:"files"`
}

// A StateFile is a file of a task's stores.
type StateFile struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	// ID is that of the content: a file with the same name and ID is the same. Files that change have none.
	ID string `json:"id,omitzero"`
}

// SnapshotUse is what was copied from an instance: tasks, and bytes of their files.
type SnapshotUse struct{ Tasks, Bytes int64 }

// Snapshot begins one. The errors are [ErrNoFiles] and [ErrStarting].
func (a *App) Snapshot() (*Snapshot, error) {
	if a.dir.Path == "" {
		return nil, ErrNoFiles
	}
	if a.topics.Load() == nil {
		return nil, ErrStarting
	}
	return &Snapshot{app: a, began: time.Now()}, nil
}

// storedTask is a task with stores, or a global table.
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

// Tasks names the tasks of the application that have stores, and those of them that can be copied from this instance now.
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

// Open makes a checkpoint of a task, with all that is committed, in place of the one before. The error is [ErrNoTask],
// an [*ElsewhereError], or one of the disk.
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
		return nil, state.ErrClosed
	}
	if err := s.removeOpen(); err != nil {
		return nil, err
	}
	s.dir = s.app.dir.NewSnapshotPath()
	if err := os.Mkdir(s.dir, vfs.PrivateDir); err != nil { // the backend makes the checkpoint's own folder, open to all
		return nil, fmt.Errorf("make the folder of a checkpoint: %w", err)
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

// File opens a file of the task that was opened last. It can be read after that is closed. The error is
// [fs.ErrNotExist] for every name that is not in its list.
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

// Sent notes that bytes of files were read.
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

// applyCommitted has the task's worker hand what is committed to the bases. It waits for no disk: the checkpoint does.
func (p *Part) applyCommitted(ctx context.Context) error {
	if p.task == nil { // the base of a global table is written by its own goroutine, and may lag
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

// checkpoint copies the DB of the part's stores to the folder dir, which must not exist.
func (p *Part) checkpoint(dir string) error {
	if len(p.stores) == 0 {
		return fmt.Errorf("task %s: %w", p.id, errors.ErrUnsupported)
	}
	err := p.stores[0].Checkpoint(dir)
	if errors.Is(err, state.ErrClosed) {
		return &ElsewhereError{Task: p.id}
	}
	if err != nil {
		return fmt.Errorf("task %s: %w", p.id, err)
	}
	return nil
}

// filesOf lists the files of a checkpoint of the DB in folder.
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

// dirID is the id of a DB's folder, which it gets with the first snapshot. A DB never gives two tables the same name,
// but another DB of the same task does: of another instance, or one that was rebuilt. The time of a table tells apart
// those of a folder that was copied with its id.
func dirID(dir string) (string, error) {
	file := filepath.Join(dir, "ID")
	if b, err := os.ReadFile(file); err == nil && len(strings.TrimSpace(string(b))) == len(rand.Text()) {
		return strings.TrimSpace(string(b)), nil
	}
	id := rand.Text()
	tmp := file + "." + id // two snapshots may be at it
	if err := os.WriteFile(tmp, []byte(id+"\n"), vfs.PrivateFile); err != nil {
		return "", errors.Join(err, os.Remove(tmp))
	}
	return id, os.Rename(tmp, file)
}
