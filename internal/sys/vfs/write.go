// SPDX-License-Identifier: Apache-2.0

package vfs

import (
	"errors"
	"os"
)

// WriteFile creates or overwrites a file with mode 0644, and syncs it. Its name is durable only once the directory is
// synced. If writing fails, the file is removed.
func WriteFile(fsys FS, name string, b []byte) error { return WriteFileMode(fsys, name, b, 0o644) }

// WriteFileMode is [WriteFile] with the mode that the file gets if it is new.
func WriteFileMode(fsys FS, name string, b []byte, mode os.FileMode) error {
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		_ = fsys.Remove(name)
	}
	return err
}
