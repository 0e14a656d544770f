// SPDX-License-Identifier: Apache-2.0

package vfs

import "io/fs"

// Rooted is OS with the functions that stand for those of package os on Windows.
type Rooted struct{ OS }

// OpenFile implements FS.
func (Rooted) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	f, err := openRooted(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

// Remove implements FS.
func (Rooted) Remove(name string) error { return removeRooted(name) }

// Rename implements FS.
func (Rooted) Rename(from, to string) error { return renameRooted(from, to) }
