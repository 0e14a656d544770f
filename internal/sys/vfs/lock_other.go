// SPDX-License-Identifier: Apache-2.0

//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd || windows)

package vfs

import (
	"errors"
	"os"
)

// lockFile always fails, because without a lock two processes could share a directory unnoticed.
func lockFile(*os.File) error { return errors.ErrUnsupported }
