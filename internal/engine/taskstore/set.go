// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// An Env is the environment that all stores of an application instance share.
type Env struct {
	Plan    *plan.Plan
	Cluster kafkaio.Cluster
	// ClusterID is set before the first store is opened.
	ClusterID string
	// Topics returns the instance's current view of its topics.
	Topics func() *topics.Set
	Log    *slog.Logger

	Dir     *Dir
	Backend statestore.Backend
	Options statestore.Options
	// A store is flushed once FlushBytes of its committed writes are not durable, or FlushInterval after the last flush.
	FlushBytes    int64
	FlushInterval time.Duration

	// CheckFormat compares the header on disk (have) with the header that the program would write (want). It returns an
	// error if the program has changed the store's format so that the store must be neither used nor rebuilt.
	CheckFormat func(id assign.TaskID, store string, have, want statestore.Header) error
}

// TaskDir returns the directory of a task, relative to the data directory.
func (e *Env) TaskDir(id assign.TaskID) string { return e.Dir.Task(e.ClusterID, id) }

// GlobalDir returns the directory of a global table, relative to the data directory.
func (e *Env) GlobalDir(topic string) string { return e.Dir.Global(e.ClusterID, topic) }

// OpenDB opens the database at path for the stores of sub. An unusable database causes a [*RebuildError].
func (e *Env) OpenDB(path string, sub *plan.Sub) (db statestore.DB, err error) {
	if b, ok := e.Backend.(statestore.Informed); ok {
		names := make([]string, len(sub.Stores))
		for i, def := range sub.Stores {
			names[i] = def.Name
		}
		db, err = b.OpenFor(path, names)
	} else {
		db, err = e.Backend.Open(path)
	}
	if errors.Is(err, statestore.ErrUnusable) {
		return nil, &RebuildError{err.Error()}
	}
	if err != nil {
		return nil, fmt.Errorf("open state: %w", err)
	}
	return db, nil
}

// A RebuildError reports that the stores on disk are unusable. Their directory must be moved away, and the stores
// rebuilt from their topics.
type RebuildError struct{ Cause string }

// Error returns the cause.
func (e *RebuildError) Error() string { return e.Cause }

// Rebuild returns the [*RebuildError] for a problem with one store.
func Rebuild(store, cause string) error {
	return &RebuildError{fmt.Sprintf("store %q: %s", store, cause)}
}

// A Set is the stores of one task. It belongs to one goroutine at a time, but any goroutine may call Position and the
// methods of Progress.
type Set struct {
	ID  assign.TaskID
	Sub *plan.Sub
	// All holds the open stores, in the order of Sub.Stores.
	All      []*Store
	Progress Progress

	env      *Env
	db       statestore.DB
	position atomic.Int64
}

// NewSet returns the stores of a task, not yet opened.
func NewSet(env *Env, id assign.TaskID, sub *plan.Sub) *Set {
	s := &Set{ID: id, Sub: sub, env: env}
	s.position.Store(-1)
	return s
}

// Open opens the stores in the task's directory. The caller must call Close even after an error.
func (s *Set) Open() error {
	e := s.env
	db, err := e.OpenDB(e.TaskDir(s.ID), s.Sub)
	if err != nil {
		return err
	}
	s.db, s.All = db, nil
	for _, def := range s.Sub.Stores {
		base, err := db.Base(def.Name)
		if err != nil {
			return fmt.Errorf("open the backing store of %q: %w", def.Name, err)
		}
		core, topic := def.Open(base, e.Options), e.Plan.Changelog(def.Name)
		s.All = append(s.All, &Store{
			Core: core, Changelog: kafkaio.NewDest(topic, s.ID.Partition), backing: base,
			Header: statestore.Header{
				Cluster: e.ClusterID, ChangelogID: e.Topics().Topics[topic].ID, Changelog: topic, Partition: s.ID.Partition,
				LeaderEpoch: statestore.NoEpoch, Kind: core.Kind(), Serdes: core.Serdes(), Format: statestore.Format,
			},
		})
	}
	return nil
}

// Adopt takes over the open stores of from, instead of Open. Nobody may use from afterwards.
func (s *Set) Adopt(from *Set) {
	s.db, s.All = from.db, from.All
	s.position.Store(from.Position())
}

// Position returns the sum of the stores' next changelog offsets at the last NotePosition, or -1 before the first.
func (s *Set) Position() int64 { return s.position.Load() }

// NotePosition updates Position from the stores' headers.
func (s *Set) NotePosition() {
	sum := int64(0)
	for _, st := range s.All {
		sum += st.Header.Position
	}
	s.position.Store(sum)
}

// Cores returns the stores as the task's operators use them.
func (s *Set) Cores() []statestore.Core {
	var cores []statestore.Core
	for _, st := range s.All {
		cores = append(cores, st.Core)
	}
	return cores
}

// Of returns the Store for an element of the result of Cores.
func (s *Set) Of(core statestore.Core) *Store {
	return s.All[slices.IndexFunc(s.All, func(st *Store) bool { return st.Core == core })]
}

// Changelogs returns the changelog partitions, in the order of All.
func (s *Set) Changelogs() []kafkaio.Partition {
	logs := make([]kafkaio.Partition, len(s.All))
	for i, st := range s.All {
		logs[i] = st.Partition()
	}
	return logs
}

// Flush flushes the stores for which the function due returns true, and sets their field Flushed to the given time.
func (s *Set) Flush(due func(*Store) bool, now time.Time) error {
	for _, st := range s.All {
		if !due(st) {
			continue
		}
		if err := st.Flush(); err != nil {
			return fmt.Errorf("task %s: %w", s.ID, err)
		}
		st.Flushed = now
	}
	return nil
}

// Trim shrinks the stores' caches to their share of the memory budget.
func (s *Set) Trim() {
	for _, st := range s.All {
		st.Core.Trim()
	}
}

// Close closes the stores. With discard, it first drops their uncommitted writes. The Set may be opened again.
func (s *Set) Close(discard bool) error {
	var errs []error
	for _, st := range s.All {
		if discard {
			st.Core.Discard()
		}
		errs = append(errs, st.Core.Close())
	}
	s.All = nil
	if s.db != nil {
		errs = append(errs, s.db.Close())
		s.db = nil
	}
	return errors.Join(errs...)
}

// SetAside moves the directory of a closed Set out of the way, so that the next Open starts empty.
func (s *Set) SetAside(cause string) error { return s.env.Backend.SetAside(s.env.TaskDir(s.ID), cause) }
