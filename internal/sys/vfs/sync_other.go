// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package vfs

import "os"

// syncData is fsync(2). On darwin, Go uses F_FULLFSYNC.
func syncData(f *os.File) error { return f.Sync() }
