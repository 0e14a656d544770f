// SPDX-License-Identifier: Apache-2.0

// Package storedir manages the directories of the backends on disk:
//
//	<root>/LOCK                      held while the backend is open
//	<root>/<path>/BACKEND            the kind that wrote the DB: "rocksdb", "pebble"
//	<root>/<path>/...                the DB's own files
//	<root>/<path>.aside/             the last unusable DB, which was renamed so that it could be rebuilt
//	<root>/<path>.aside/CAUSE        why that DB was unusable
//
// It also has the code that these backends share.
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

// KindFile is the name of the file in the directory of a DB that says which kind of backend wrote it.
const KindFile = "BACKEND"

const (
	lockFile  = "LOCK"
	causeFile = "CAUSE"
	aside     = ".aside"
)

// A Root is a backend's root directory. Safe for concurrent use.
type Root struct {
	dir, kind string

	mu   sync.Mutex
	left sync.Cond            // signals that a DB was opened or released; uses mu
	lock io.Closer            // not nil once a DB has been opened
	open map[string]io.Closer // the DBs by path, nil while one is being opened or closed
	shut bool
}

// At returns the root directory dir for a kind of backend. It does not access the disk.
func At(dir, kind string) *Root {
	r := &Root{dir: dir, kind: kind, open: map[string]io.Closer{}}
	r.left.L = &r.mu
	return r
}

// Dir is the root directory.
func (r *Root) Dir() string { return r.dir }

// Take creates the directory of the DB at path, and returns its full name. The caller owns it until Leave. The errors
// are those of [statestore.Backend.Open].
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

// Opened registers the DB at a path that was taken. Close closes it if it is still open.
func (r *Root) Opened(path string, db io.Closer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[path] = db
	r.left.Broadcast()
}

// Leave releases the directory of path.
func (r *Root) Leave(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.open, path)
	r.left.Broadcast()
}

// Close closes the open DBs, and unlocks the root once all are released. A second call does nothing.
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

// opened returns one of the open DBs. The caller holds mu.
func (r *Root) opened() (path string, db io.Closer) {
	for path, db := range r.open {
		if db != nil {
			return path, db
		}
	}
	return "", nil
}

// SetAside is [statestore.Backend.SetAside].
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
		return "", fmt.Errorf("path %q is not inside the state directory", path)
	}
	return filepath.Join(r.dir, path), nil
}

// takeRoot locks the root against other processes.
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

// mark records the kind of backend in a new directory, and checks it in an existing one. One backend would misread the
// files of another.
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
