// SPDX-License-Identifier: Apache-2.0

// Package vfs is an interface for the few file operations that the broker's log needs. [OS] is the real file system,
// and [Mem] an in-memory one. For tests, [CrashMem] simulates crashes in which any unsynced change may be lost, kept or
// torn, and [Faults] injects errors.
package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"
)

// The permissions of data directories and their files. Only the owner may access records and state.
const (
	PrivateDir  fs.FileMode = 0o700
	PrivateFile fs.FileMode = 0o600
)

// FS is a file system. Paths are those of package path/filepath. Errors about
// a missing file satisfy errors.Is(err, fs.ErrNotExist). Safe for concurrent use.
type FS interface {
	// OpenFile opens name with the flags of package os (O_RDONLY, O_RDWR,
	// O_CREATE, O_EXCL, O_TRUNC).
	OpenFile(name string, flag int, perm fs.FileMode) (File, error)
	// MkdirAll creates a directory and its parents.
	MkdirAll(name string, perm fs.FileMode) error
	// ReadDir lists a directory's entries, sorted by name.
	ReadDir(name string) ([]fs.DirEntry, error)
	// Remove removes a file or an empty directory.
	Remove(name string) error
	// RemoveAll removes a directory and its contents.
	RemoveAll(name string) error
	// Rename moves a file or a directory, replacing an existing file. The move is durable only after SyncDir of the
	// directories concerned.
	Rename(from, to string) error
	// SyncDir makes the creations, renames and removals in a directory durable.
	SyncDir(name string) error
	// Stat describes a file.
	Stat(name string) (fs.FileInfo, error)
	// SetModTime sets the time of a file's last change. The new time may be lost in a crash.
	SetModTime(name string, t time.Time) error
	// Lock takes an exclusive lock on the file name, creating it if missing, and
	// holds it until Close. A second Lock, also from another process, fails with
	// an error that satisfies errors.Is(err, ErrLocked).
	Lock(name string) (io.Closer, error)
}

// File is an open file. ReadAt may run concurrently with WriteAt.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Truncate sets the length in bytes.
	Truncate(size int64) error
	// Sync makes all written data durable (fdatasync). After an error the unsynced bytes must be considered lost, even
	// if a second Sync succeeds.
	Sync() error
	// Size is the length in bytes.
	Size() (int64, error)
}

// Adviser is implemented by a File that accepts performance hints.
type Adviser interface {
	// ReadInOrder hints that the file is mostly read sequentially.
	ReadInOrder()
	// SkipAccessTimes hints that the file's access time need not be updated.
	SkipAccessTimes()
	// BeginSync starts writing the bytes from offset onwards to the disk. It guarantees nothing; Sync reports any
	// failure.
	BeginSync(offset int64)
	// Reserve tries to preallocate n bytes at offset. The file keeps its length and content. Truncate frees the space
	// reserved beyond the end.
	Reserve(offset, n int64)
}

// Spacer is implemented by an FS that can report disk space.
type Spacer interface {
	// Space returns the size in bytes of the disk that holds a directory, and the bytes still available. It returns
	// errors.ErrUnsupported if the system does not report them.
	Space(name string) (total, usable int64, err error)
}

// IsFull reports whether an operation failed because the disk is full or the user's disk quota is exhausted.
func IsFull(err error) bool {
	return errors.Is(err, errFull) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// OSFile is implemented by a File on the real disk, to allow sendfile.
type OSFile interface {
	File
	OS() *os.File
}
