// SPDX-License-Identifier: Apache-2.0

package vfs

import "golang.org/x/sys/unix"

var _ Adviser = osFile{}

// ReadInOrder doubles how far the kernel may read ahead, which halves the requests to the disk.
func (f osFile) ReadInOrder() {
	_ = control(f.File, func(fd int) error { return unix.Fadvise(fd, 0, 0, unix.FADV_SEQUENTIAL) })
}

// SkipAccessTimes stops reads from updating the file's access time. It works only for the file's owner. It helps even
// with the mount option relatime, under which the first read after each write still changes the inode.
func (f osFile) SkipAccessTimes() {
	_ = control(f.File, func(fd int) error {
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
		if err == nil {
			_, err = unix.FcntlInt(uintptr(fd), unix.F_SETFL, flags|unix.O_NOATIME)
		}
		return err
	})
}

// BeginSync starts writing the file to the disk, from offset onwards. It must not wait for the writes, because waiting
// would consume a write error that the next sync must report.
func (f osFile) BeginSync(offset int64) {
	_ = control(f.File, func(fd int) error { return unix.SyncFileRange(fd, offset, 0, unix.SYNC_FILE_RANGE_WRITE) })
}

// Reserve preallocates space, but only on ext4, where that saves accounting work for each written block. XFS
// preallocates by itself, and Btrfs would not compress data written to reserved blocks.
func (f osFile) Reserve(offset, n int64) {
	_ = control(f.File, func(fd int) error {
		var system unix.Statfs_t
		if err := unix.Fstatfs(fd, &system); err != nil || system.Type != unix.EXT4_SUPER_MAGIC {
			return err
		}
		return unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE, offset, n)
	})
}
