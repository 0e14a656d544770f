// SPDX-License-Identifier: Apache-2.0

package seglog

import "github.com/millrace/millrace/internal/vfs"

// A segment of at least reserveFrom bytes has room set aside behind its end: one byte for each reserveShare of its
// length, and reserveMost at most. That saves a fifth of the time that writes to the page cache take.
const (
	reserveFrom  = 8 << 20
	reserveShare = 8
	reserveMost  = 8 << 20
)

// reserve sets room aside for a write that ends at end, and for the next ones. It is the appender's, who has acquired s.
func (s *segment) reserve(end int64) {
	size := s.size.Load()
	if size < reserveFrom || end <= s.reserved {
		return
	}
	if f, ok := s.file().(vfs.Reserver); ok {
		s.reserved = end + min(size/reserveShare, reserveMost)
		f.Reserve(size, s.reserved-size)
	}
}

// unreserve frees the room behind a sealed segment, which an earlier run may have set aside too.
func (s *segment) unreserve() {
	if size := s.size.Load(); size >= reserveFrom {
		_ = s.truncate(size) // or it goes with the file
	}
}
