// SPDX-License-Identifier: Apache-2.0

package application

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"sync"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/processor"
)

// SnapshotPath is the endpoint for copying the files of this instance's stores. A snapshot lasts as long as the
// response at this path: when the client closes it or disconnects, the snapshot's files are removed.
const SnapshotPath = "/api/instance/snapshot"

// Snapshots serves the files of this instance's stores to clients that copy them. It must be closed.
type Snapshots struct {
	app   *processor.App
	holds holdLimit

	mu     sync.Mutex
	open   map[string]*engine.Snapshot // by id
	ending chan struct{}
	closed bool
	using  sync.WaitGroup // counts the snapshots in open
}

// NewSnapshots returns the snapshot handlers of app.
func NewSnapshots(app *processor.App) *Snapshots {
	return &Snapshots{app: app, open: map[string]*engine.Snapshot{}, ending: make(chan struct{})}
}

// A SnapshotBegin is the first event of a snapshot.
type SnapshotBegin struct {
	Snapshot    string `json:"snapshot"` // its id in the other paths
	Application string `json:"application"`
	// Tasks lists all stateful tasks of the application. Here lists the tasks that can be copied from this instance.
	Tasks []string `json:"tasks"`
	Here  []string `json:"here"`
}

// Begin opens a snapshot and keeps it until the response ends.
func (s *Snapshots) Begin(w http.ResponseWriter, r *http.Request) {
	snapshot, err := instance.Of(s.app).Engine.Snapshot()
	if err != nil {
		failSnapshot(w, err)
		return
	}
	id := rand.Text()
	if err := s.add(id, snapshot); err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusTooManyRequests, "too-many-snapshots", err))
		return
	}
	defer s.using.Done()
	defer s.remove(id, snapshot)
	events := reply.NewEvents(w)
	defer events.Close()
	all, here := snapshot.Tasks()
	if events.Send("snapshot", SnapshotBegin{id, instance.Of(s.app).Engine.Plan().App, all, here}) != nil {
		return
	}
	select {
	case <-r.Context().Done():
	case <-s.ending:
	}
}

// maxSnapshots limits the open snapshots, because each one retains files that the stores have replaced.
const maxSnapshots = 8

func (s *Snapshots) add(id string, snapshot *engine.Snapshot) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return errors.New("the application is closing")
	}
	if len(s.open) >= maxSnapshots {
		return fmt.Errorf("%d snapshots are open, which is the limit", maxSnapshots)
	}
	s.open[id] = snapshot
	s.using.Add(1)
	return nil
}

func (s *Snapshots) remove(id string, snapshot *engine.Snapshot) {
	s.mu.Lock()
	delete(s.open, id)
	s.mu.Unlock()
	snapshot.Close()
}

// find returns the snapshot that a request names. If the snapshot has ended, find writes an error response and returns
// nil.
func (s *Snapshots) find(w http.ResponseWriter, r *http.Request) *engine.Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	snapshot := s.open[r.PathValue("snapshot")]
	if snapshot == nil {
		reply.Fail(w, reply.NewProblem(http.StatusNotFound, "no-such-snapshot", errors.New("the snapshot has ended: it lasts as long as the response to "+SnapshotPath)))
	}
	return snapshot
}

// Task lists the files of a task, and makes them available for download. This ends access to the previous task's files.
func (s *Snapshots) Task(w http.ResponseWriter, r *http.Request) {
	snapshot := s.find(w, r)
	if snapshot == nil {
		return
	}
	files, err := snapshot.Open(r.Context(), r.PathValue("task"))
	if err != nil {
		failSnapshot(w, err)
		return
	}
	reply.JSON(w, files)
}

// File sends a file of the task that was listed last.
func (s *Snapshots) File(w http.ResponseWriter, r *http.Request) {
	snapshot := s.find(w, r)
	if snapshot == nil {
		return
	}
	f, size, err := snapshot.File(r.PathValue("file"))
	if errors.Is(err, fs.ErrNotExist) {
		reply.Fail(w, reply.NewProblem(http.StatusNotFound, "no-such-file", err))
		return
	}
	if err != nil {
		failSnapshot(w, err)
		return
	}
	defer f.Close()
	snapshot.Sent(reply.Bytes(w, f, size))
}

func failSnapshot(w http.ResponseWriter, err error) {
	status, name := http.StatusInternalServerError, "snapshot-failed"
	_, elsewhere := errors.AsType[*engine.ElsewhereError](err)
	switch {
	case errors.Is(err, engine.ErrNoFiles):
		status, name = http.StatusConflict, "no-files"
	case errors.Is(err, engine.ErrNoTask):
		status, name = http.StatusNotFound, "no-such-task"
	case elsewhere:
		status, name = http.StatusServiceUnavailable, "unavailable"
	default:
		err = fmt.Errorf("copy the state: %w", err)
	}
	reply.Fail(w, reply.NewProblem(status, name, err))
}

// Close ends all snapshots, and removes their files.
func (s *Snapshots) Close() {
	s.mu.Lock()
	if !s.closed {
		s.closed = true
		close(s.ending)
	}
	s.mu.Unlock()
	s.using.Wait()
}
