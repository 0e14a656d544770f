// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/millrace/millrace/internal/debug/failpoint"
	"github.com/millrace/millrace/internal/sys/vfs"
)

var errTooLong = errors.New("file is too long")

// readFile reads a whole small file. A file longer than limit is an error.
func readFile(fsys vfs.FS, name string, limit int64) (_ []byte, err error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, fmt.Errorf("%s: %w: %d bytes, at most %d are valid", name, errTooLong, size, limit)
	}
	b := make([]byte, size)
	if n, err := f.ReadAt(b, 0); n < len(b) {
		return nil, fmt.Errorf("read %s: %w", name, unexpected(err))
	}
	return b, nil
}

// writeFile writes a file without syncing it. It is for files that can be rebuilt if they are lost.
func writeFile(fsys vfs.FS, name string, b []byte) error {
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, filePerm)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err = errors.Join(err, f.Close()); err != nil {
		_ = fsys.Remove(name) // a partial file is useless, and the disk may need the space
	}
	return err
}

// replaceFile atomically replaces a file's content with b. The change is durable once the directory is synced. The
// given failpoints, at which tests can crash the process, are hit before the rename.
func replaceFile(fsys vfs.FS, name string, b []byte, points ...failpoint.Name) error {
	temp := name + tempSuffix
	if err := vfs.WriteFile(fsys, temp, b); err != nil {
		return err
	}
	for _, p := range points {
		failpoint.Hit(p)
	}
	return fsys.Rename(temp, name)
}

// readFull reads len(b) bytes at off.
func readFull(f vfs.File, b []byte, off int64) error {
	n, err := f.ReadAt(b, off)
	if n == len(b) {
		return nil
	}
	if err == nil {
		err = io.ErrUnexpectedEOF
	}
	return unexpected(err)
}
