// SPDX-License-Identifier: Apache-2.0

package vfs

import (
	"io/fs"
	"os"
	"path/filepath"
)

// Windows keeps a file that is open from being removed, renamed or replaced, unless it was
// opened in a way that allows that. An [os.Root] does so, and package os does not: there the
// functions below stand for those of package os.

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

// renameRooted moves a file within its folder, and leaves other moves to package os.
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
