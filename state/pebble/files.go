// SPDX-License-Identifier: Apache-2.0

package pebble

import (
	"bufio"
	"errors"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableBufferBytes is the size of the write buffer for a table file. Without it, Pebble makes a system call for each
// block.
const tableBufferBytes = 64 << 10

// bufferedTables is a file system that buffers writes to table files. This is safe because nothing reads a table before
// it is closed.
type bufferedTables struct{ vfs.FS }

func (fs bufferedTables) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil || filepath.Ext(name) != ".sst" {
		return f, err
	}
	return buffered(f), nil
}

func (fs bufferedTables) Unwrap() vfs.FS { return fs.FS }

// A bufferedFile is written from start to end.
type bufferedFile struct {
	vfs.File
	w *bufio.Writer
}

func buffered(f vfs.File) vfs.File { return &bufferedFile{f, bufio.NewWriterSize(f, tableBufferBytes)} }

func (f *bufferedFile) Write(p []byte) (int, error) { return f.w.Write(p) }

func (f *bufferedFile) Sync() error { return errors.Join(f.w.Flush(), f.File.Sync()) }

func (f *bufferedFile) SyncData() error { return errors.Join(f.w.Flush(), f.File.SyncData()) }

func (f *bufferedFile) Close() error { return errors.Join(f.w.Flush(), f.File.Close()) }

func (f *bufferedFile) SyncTo(length int64) (fullSync bool, err error) {
	if err := f.w.Flush(); err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}
