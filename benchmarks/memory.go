// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"os"
)

// A ballast is a file that holds memory until a broker needs it. In a virtual machine, memory that was free for two
// seconds may belong to the host: to write a KiB to it takes 2.5 us of processor time, and 0.2 us where it was in use
// just before. Without a ballast, a side's figure would depend on when files were last deleted.
type ballast struct {
	file *os.File
	size int64
}

// newBallast writes a file of about n bytes.
func newBallast(path string, n int) (*ballast, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("make a ballast: %w", err)
	}
	b, chunk := &ballast{file: f}, make([]byte, 1<<20)
	for ; b.size < int64(n); b.size += int64(len(chunk)) {
		if _, err := f.Write(chunk); err != nil {
			return nil, errors.Join(fmt.Errorf("make a ballast: %w", err), b.remove())
		}
	}
	return b, nil
}

// shrink frees memory so that a share of the file is left.
func (b *ballast) shrink(left float64) error {
	if b == nil {
		return nil
	}
	return b.file.Truncate(int64(max(left, 0) * float64(b.size)))
}

func (b *ballast) remove() error { return errors.Join(b.file.Close(), os.Remove(b.file.Name())) }

// touch has n bytes of memory used and freed, for a run that ends within two seconds.
func touch(path string, n int) error {
	b, err := newBallast(path, n)
	if err != nil {
		return err
	}
	return b.remove()
}
