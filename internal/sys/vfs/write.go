// SPDX-License-Identifier: Apache-2.0

package vfs

import (
	"errors"
	"os"
)

// WriteFile writes a file anew, of mode 0644, and syncs it; its name is durable once
// the folder was synced. After an error it is gone.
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
