// SPDX-License-Identifier: Apache-2.0

package seglog

import "github.com/millrace/millrace/internal/sys/vfs"

// A segment of more than reserveFrom bytes has room set aside behind its end: up to one byte for each reserveShare of its
// length or one reserveUnit, and reserveMost at most. That saves a fifth of the time that writes to the page cache take.
const (
	reserveFrom  = 8 << 20
	reserveShare = 8
	reserveMost  = 8 << 20
)

// reserveUnit is the largest page of the page cache. Each reservation may lie elsewhere on the disk, and ext4 reads a
// page that spans two of them block by block. So they begin and end at multiples of this.
const reserveUnit = 2 << 20

// reserve sets room aside for a write that ends at end, and for the next ones. It is the appender's, who has acquired s.
func (s *segment) reserve(end int64) {
	from := max(reserveFrom, s.reserved, s.size.Load())
	if end <= from {
		return
	}
	if f, ok := s.file().(vfs.Adviser); ok {
		s.reserved = (end + min(max(end/reserveShare, reserveUnit), reserveMost)) / reserveUnit * reserveUnit
		f.Reserve(from, s.reserved-from)
	}
}

// unreserve frees the room behind a sealed segment, which an earlier run may have set aside too.
func (s *segment) unreserve() {
	size := s.size.Load()
	if size < reserveFrom {
		return
	}
	if written, err := s.lastWrite(); err == nil && s.truncate(size) == nil { // or it goes with the file
		_ = s.log.cfg.FS.SetModTime(s.path, written) // or retention counts from now
	}
}
