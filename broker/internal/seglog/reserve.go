// SPDX-License-Identifier: Apache-2.0

package seglog

import "github.com/millrace/millrace/internal/sys/vfs"

// Once a segment is larger than reserveFrom, disk space is preallocated after its end, which makes writes to the page
// cache about 20% faster. Each preallocation is 1/reserveShare of the segment's length, kept roughly between
// reserveUnit and reserveMost.
const (
	reserveFrom  = 8 << 20
	reserveShare = 8
	reserveMost  = 8 << 20
)

// reserveUnit is the largest page size of the page cache. Preallocations are aligned to it, so that no page spans two
// of them. ext4 would read such a page slowly, block by block, if the two are not contiguous on disk.
const reserveUnit = 2 << 20

// reserve preallocates space for a write that ends at the byte position end, and for later writes. The caller holds
// Log.mu and has acquired s.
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

// unreserve frees the preallocated space after a segment that takes no more appends. The space may have been
// preallocated before the broker's last restart.
func (s *segment) unreserve() {
	size := s.size.Load()
	if size < reserveFrom {
		return
	}
	if written, err := s.lastWrite(); err == nil && s.truncate(size) == nil { // on failure the space is freed with the file
		_ = s.log.cfg.FS.SetModTime(s.path, written) // on failure retention counts from now
	}
}
