// SPDX-License-Identifier: Apache-2.0

package vfs

import (
	"io/fs"
	"os"
	"path/filepath"
)

// Windows does not let an open file be removed, renamed or replaced, unless it was opened in a mode that allows that.
// An [os.Root] uses that mode, and the plain functions of package os do not. So on Windows, this package uses the
// functions below instead of the plain ones.

func openRooted(name string, flag int, perm fs.FileMode) (*os.File, error) {
	r, err := os.OpenRoot(filepath.Dir(name))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return r.OpenFile(filepath.Base(name), flag, perm)
}

func removeRooted(name string) error {
	r, err := os.OpenRoot(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer r.Close()
	return r.Remove(filepath.Base(name))
}

// renameRooted renames a file within its directory, and falls back to os.Rename across directories.
func renameRooted(from, to string) error {
	if filepath.Dir(from) != filepath.Dir(to) {
		return os.Rename(from, to)
	}
	r, err := os.OpenRoot(filepath.Dir(from))
	if err != nil {
		return err
	}
	defer r.Close()
	return r.Rename(filepath.Base(from), filepath.Base(to))
}
