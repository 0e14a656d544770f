// SPDX-License-Identifier: Apache-2.0

package file

import (
	"io"
	"io/fs"
	"os"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// On returns the sink on another disk.
func (s Sink) On(disk vfs.FS) Sink {
	s.disk = disk
	return s
}

// BornAt returns the source with other times of creation.
func (s Source) BornAt(birth func(*os.File, fs.FileInfo) int64) Source {
	s.birth = birth
	return s
}

// From returns the source with another standard input.
func (s Source) From(in io.Reader) Source {
	s.stdin = &pipe{in: in}
	return s
}

// Inode returns that of a file.
var Inode = inode
