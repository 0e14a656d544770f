// SPDX-License-Identifier: Apache-2.0

package vfs

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/windows"
)

func openFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	return openRooted(name, flag, perm)
}

func removeFile(name string) error { return removeRooted(name) }

func renameFile(from, to string) error { return renameRooted(from, to) }

// syncDir does nothing: NTFS journals directory changes, and directories cannot be synced.
func syncDir(string) error { return nil }

// lockFile takes LockFileEx on f's first byte. The lock also excludes a second Lock in this process, and closing f
// releases it.
func lockFile(f *os.File) error {
	err := windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, new(windows.Overlapped))
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) || errors.Is(err, windows.ERROR_IO_PENDING) {
		return ErrLocked
	}
	return err
}

// errFull is Windows' error for a full disk.
const errFull = windows.ERROR_DISK_FULL
