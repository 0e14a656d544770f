// SPDX-License-Identifier: Apache-2.0

//go:build !linux && !darwin && !windows

package file

import (
	"io/fs"
	"os"
)

// birth returns 0, because the creation time of a file is not available on these systems.
func birth(*os.File, fs.FileInfo) int64 { return 0 }
