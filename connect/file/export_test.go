// SPDX-License-Identifier: Apache-2.0

package file

import "github.com/millrace/millrace/internal/vfs"

// On returns the sink on another disk.
func (s Sink) On(disk vfs.FS) Sink {
	s.disk = disk
	return s
}
