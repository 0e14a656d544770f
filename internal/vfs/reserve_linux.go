// SPDX-License-Identifier: Apache-2.0

package vfs

import "golang.org/x/sys/unix"

var _ Reserver = osFile{}

// Reserve acts on ext4 alone, which else accounts for each block as it is written. XFS looks ahead by itself, and
// Btrfs would not compress what is written to reserved blocks.
func (f osFile) Reserve(offset, n int64) {
	_ = control(f.File, func(fd int) error {
		var system unix.Statfs_t
		if err := unix.Fstatfs(fd, &system); err != nil || system.Type != unix.EXT4_SUPER_MAGIC {
			return err
		}
		return unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE, offset, n)
	})
}
