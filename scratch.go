// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/internal/sys/vfs"
)

const (
	scratchPrefix = "millrace-run-"
	// scratchMark is a file that a run creates once it holds the lock of its directory.
	scratchMark = "delete-after-this-run"
)

// A scratch is the working directory of one trial or run over files. No other run reads it.
type scratch struct {
	path      string
	lock      io.Closer
	ownParent bool // the run has created the parent directory
}

// newScratch creates a working directory in parent, and removes those that killed runs have left there.
func newScratch(parent string) (_ *scratch, err error) {
	entries, err := os.ReadDir(parent)
	s := &scratch{ownParent: errors.Is(err, fs.ErrNotExist)}
	for _, entry := range entries {
		if entry.IsDir() && strings.HasPrefix(entry.Name(), scratchPrefix) {
			removeIfAbandoned(filepath.Join(parent, entry.Name()))
		}
	}
	if err = os.MkdirAll(parent, 0o777); err == nil {
		s.path, err = os.MkdirTemp(parent, scratchPrefix)
	}
	if err != nil {
		return nil, fmt.Errorf("create a working directory: %w", err)
	}
	if s.lock, err = lockScratch(s.path); err != nil {
		return nil, errors.Join(err, os.RemoveAll(s.path))
	}
	if err := os.WriteFile(filepath.Join(s.path, scratchMark), nil, 0o600); err != nil {
		return nil, errors.Join(err, s.remove())
	}
	return s, nil
}

func lockScratch(path string) (io.Closer, error) { return vfs.OS{}.Lock(filepath.Join(path, "lock")) }

func removeIfAbandoned(path string) {
	if _, err := os.Stat(filepath.Join(path, scratchMark)); err != nil {
		return
	}
	if lock, err := lockScratch(path); err == nil {
		_ = (&scratch{path: path, lock: lock}).remove() // a leftover does not disturb this run
	}
}

func (s *scratch) remove() error {
	err := errors.Join(s.lock.Close(), os.RemoveAll(s.path))
	if s.ownParent {
		_ = os.Remove(filepath.Dir(s.path)) // it fails if another run uses the directory
	}
	return err
}
