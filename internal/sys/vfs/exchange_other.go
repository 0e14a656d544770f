// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package vfs

import "errors"

// Exchange has two files or folders change places in one step: on Linux alone.
func Exchange(_, _ string) error { return errors.ErrUnsupported }
