// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package vfs

import "errors"

// Exchange atomically swaps two files or directories. It is supported only on Linux.
func Exchange(_, _ string) error { return errors.ErrUnsupported }
