// SPDX-License-Identifier: Apache-2.0

package seglog

import "github.com/millrace/millrace/internal/sys/vfs"

// A segment larger than reserveFrom has disk space preallocated after its end: up to 1/reserveShare of its length or
// one reserveUnit, and at most reserveMost. That saves a fifth of the time of writes to the page cache.
const (
	reserveFrom  = 8 << 20
	reserveShare = 8
	reserveMost  = 8 << 20
)

// reserveUnit is the largest page size of the page cache. Preallocations need not be contiguous on disk, and ext4 reads
// a page that spans two of them block by block, so they are aligned to this size.
const reserveUnit = 2 << 20

// reserve preallocates space for a write that ends at end, and for later writes. Only the appender calls it, with s
// acquired.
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

// unreserve frees the preallocated space after a sealed segment, which may stem from an earlier run.
func (s *segment) unreserve() {
	size := s.size.Load()
	if size < reserveFrom {
		return
	}
	if written, err := s.lastWrite(); err == nil && s.truncate(size) == nil { // on failure the space is freed with the file
		_ = s.log.cfg.FS.SetModTime(s.path, written) // on failure retention counts from now
	}
}
