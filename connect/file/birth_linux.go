// SPDX-License-Identifier: Apache-2.0

package file

import (
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// birth returns when a file was created, in ns since the Unix epoch, or 0 if its file system does not report it.
func birth(f *os.File, _ fs.FileInfo) int64 {
	var stat unix.Statx_t
	if unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &stat) != nil || stat.Mask&unix.STATX_BTIME == 0 {
		return 0
	}
	return stat.Btime.Sec*1e9 + int64(stat.Btime.Nsec)
}
