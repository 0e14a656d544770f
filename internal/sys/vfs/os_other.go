// SPDX-License-Identifier: Apache-2.0

//go:build !windows

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// openFile is os.OpenFile for regular files and directories. It avoids the five system calls with which os.OpenFile
// tries to register each file with the network poller.
func openFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	for {
		fd, err := syscall.Open(name, flag|syscall.O_CLOEXEC, uint32(perm.Perm()))
		if err == nil {
			return os.NewFile(uintptr(fd), name), nil
		}
		if !errors.Is(err, syscall.EINTR) {
			return nil, &fs.PathError{Op: "open", Path: name, Err: err}
		}
	}
}

func removeFile(name string) error { return os.Remove(name) }

func renameFile(from, to string) error { return os.Rename(from, to) }

func syncDir(name string) error {
	d, err := openFile(name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	err = d.Sync()
	return errors.Join(err, d.Close())
}

// errFull is the system's error for a full disk.
const errFull = syscall.ENOSPC
