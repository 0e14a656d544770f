// SPDX-License-Identifier: Apache-2.0

//go:build !(darwin || linux)

package vfs

import "errors"

// Space implements [Spacer]. It is unsupported on this system.
func (OS) Space(string) (total, usable int64, err error) { return 0, 0, errors.ErrUnsupported }
