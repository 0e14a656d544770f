// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package file

import "io/fs"

// inode returns 0, because these systems have no inode numbers.
func inode(fs.FileInfo) uint64 { return 0 }
