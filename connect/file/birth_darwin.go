// SPDX-License-Identifier: Apache-2.0

package file

import (
	"io/fs"
	"os"
)

// birth returns a constant on macOS. On other systems it returns a file's creation time, to distinguish files that
// reuse an inode. APFS does not reuse inodes.
func birth(*os.File, fs.FileInfo) int64 { return 1 }
