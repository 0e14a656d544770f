// SPDX-License-Identifier: Apache-2.0

package rig

import (
	"errors"
	"fmt"
	"os"
)

// A Ballast is a file whose page cache holds memory until a broker needs it. In a virtual machine, memory that has been
// free for two seconds may be returned to the host. Writing a KiB to such memory takes 2.5 µs of CPU time, against 0.2
// µs for memory that was in use just before. Without a ballast, a side's result would depend on when files were last
// deleted.
type Ballast struct {
	file *os.File
	size int64
}

// NewBallast writes a file of about n bytes.
func NewBallast(path string, n int) (*Ballast, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("create a ballast: %w", err)
	}
	b, chunk := &Ballast{file: f}, make([]byte, 1<<20)
	for ; b.size < int64(n); b.size += int64(len(chunk)) {
		if _, err := f.Write(chunk); err != nil {
			return nil, errors.Join(fmt.Errorf("create a ballast: %w", err), b.Remove())
		}
	}
	return b, nil
}

// Shrink truncates the file to the fraction left of its original size, which frees memory.
func (b *Ballast) Shrink(left float64) error {
	if b == nil {
		return nil
	}
	return b.file.Truncate(int64(max(left, 0) * float64(b.size)))
}

// Remove deletes the file.
func (b *Ballast) Remove() error { return errors.Join(b.file.Close(), os.Remove(b.file.Name())) }

// Prefault uses n bytes of memory and frees them again. It replaces a [Ballast] for runs that end within two seconds.
func Prefault(path string, n int) error {
	b, err := NewBallast(path, n)
	if err != nil {
		return err
	}
	return b.Remove()
}
