// SPDX-License-Identifier: Apache-2.0

// Package storedir keeps the folders of the bases on disk:
//
//	<root>/LOCK                      held while the backend is open
//	<root>/<path>/BACKEND            the kind that wrote the DB: "rocksdb", "pebble"
//	<root>/<path>/...                the DB's own files
//	<root>/<path>.aside/             the newest DB that was set aside
//	<root>/<path>.aside/CAUSE        and why
//
// It also holds the code that these bases share.
package storedir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// KindFile is the name of the file in the folder of a DB that says which kind of backend wrote it.
const KindFile = "BACKEND"

const (
	lockFile  = "LOCK"
	causeFile = "CAUSE"
	aside     = ".aside"
)

// A Root is a backend's root folder. Safe for concurrent use.
type Root struct {
	dir, kind string

	mu   sync.Mutex
	left sync.Cond            // a DB was opened or given back; on mu
	lock io.Closer            // not nil once a DB has been opened
	open map[string]io.Closer // the DBs by path, nil while one is being opened or closed
	shut bool
}

// At gives the root dir for a backend of a kind. It does not touch the disk.
func At(dir, kind string) *Root {
	r := &Root{dir: dir, kind: kind, open: map[string]io.Closer{}}
	r.left.L = &r.mu
	return r
}

// Dir is the root folder.
func (r *Root) Dir() string { return r.dir }

// Take makes the folder of the DB at path and gives its full name. It is the
// caller's until Leave. The errors are those of state.Backend.Open.
func (r *Root) Take(path string) (string, error) {
	full, err := r.join(path)
	if err != nil {
		return "", err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.shut {
		return "", statestore.ErrClosed
	}
	if _, ok := r.open[path]; ok {
		return "", fmt.Errorf("%s: %w", full, statestore.ErrLocked)
	}
	if err := r.takeRoot(); err != nil {
		return "", err
	}
	if err := os.MkdirAll(full, vfs.PrivateDir); err != nil {
		return "", err
	}
	if err := r.mark(full); err != nil {
		return "", err
	}
	r.open[path] = nil
	return full, nil
}

// Opened says which DB lies at a path that was taken. Close closes it if it is open still.
func (r *Root) Opened(path string, db io.Closer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[path] = db
	r.left.Broadcast()
}

// Leave gives the folder of path back.
func (r *Root) Leave(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.open, path)
	r.left.Broadcast()
}

// Close closes the DBs that are open, and gives the root back when the last one has left. A second
// call does nothing.
func (r *Root) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.shut {
		return nil
	}
	r.shut = true
	var errs []error
	for len(r.open) > 0 {
		path, db := r.opened()
		if db == nil {
			r.left.Wait()
			continue
		}
		r.open[path] = nil
		r.mu.Unlock()
		errs = append(errs, db.Close())
		r.mu.Lock()
	}
	if r.lock != nil {
		errs = append(errs, r.lock.Close())
	}
	return errors.Join(errs...)
}

// opened gives one of the DBs that are open. Under the lock.
func (r *Root) opened() (path string, db io.Closer) {
	for path, db := range r.open {
		if db != nil {
			return path, db
		}
	}
	return "", nil
}

// SetAside is state.Backend.SetAside.
func (r *Root) SetAside(path, cause string) error {
	full, err := r.join(path)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.shut {
		return fmt.Errorf("set %s aside: %w", full, statestore.ErrClosed)
	}
	if _, ok := r.open[path]; ok {
		return fmt.Errorf("set %s aside: %w", full, statestore.ErrLocked)
	}
	if _, err := os.Stat(full); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := r.takeRoot(); err != nil {
		return err
	}
	if err := os.RemoveAll(full + aside); err != nil {
		return err
	}
	if err := os.Rename(full, full+aside); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(full+aside, causeFile), []byte(cause+"\n"), vfs.PrivateFile)
}

func (r *Root) join(path string) (string, error) {
	if !filepath.IsLocal(path) || filepath.Clean(path) == "." {
		return "", fmt.Errorf("path %q leads out of the root", path)
	}
	return filepath.Join(r.dir, path), nil
}

// takeRoot keeps other processes out of the root.
func (r *Root) takeRoot() error {
	if r.lock != nil {
		return nil
	}
	if err := os.MkdirAll(r.dir, vfs.PrivateDir); err != nil {
		return err
	}
	l, err := vfs.OS{}.Lock(filepath.Join(r.dir, lockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("%s: %w", r.dir, statestore.ErrLocked)
	}
	if err != nil {
		return err
	}
	r.lock = l
	return nil
}

// mark notes the kind of backend in a new folder and compares it in an old one: the
// file names of one kind mean something else to another.
func (r *Root) mark(full string) error {
	name := filepath.Join(full, KindFile)
	was, err := os.ReadFile(name)
	if err == nil && len(was) > 0 {
		if was := string(bytes.TrimSpace(was)); was != r.kind {
			return fmt.Errorf("%s was written by %q: %w", full, was, statestore.ErrUnusable)
		}
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.WriteFile(name, Kind(r.kind), vfs.PrivateFile)
}

// Kind is the content of [KindFile].
func Kind(kind string) []byte { return []byte(kind + "\n") }
