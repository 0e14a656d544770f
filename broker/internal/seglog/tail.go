// SPDX-License-Identifier: Apache-2.0

package seglog

import "slices"

// tailBatches is how many of its last batches a segment remembers. Followers and consumers that keep up read among them.
const tailBatches = 16

// A tailBatch says where a batch lies.
type tailBatch struct {
	first, next int64 // offsets
	pos, end    int64 // bytes
}

// remember notes the batch that was just written at pos. It is the appender's.
func (s *segment) remember(h *Header, pos int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.tail) == tailBatches {
		s.tail = append(s.tail[:0], s.tail[tailBatches/2:]...)
	}
	s.tail = append(s.tail, tailBatch{h.BaseOffset, h.NextOffset(), pos, pos + int64(h.Length)})
}

// sliceTail is [segment.slice] without a read of the file. It reports false unless one of the last batches holds from,
// and fits. limit is not above the log end offset, so only published batches count.
func (s *segment) sliceTail(from int64, maxBytes int, limit int64) (Slice, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.tail, func(b tailBatch) bool { return b.first <= from && from < b.next })
	if i < 0 {
		return Slice{}, false
	}
	part := Slice{seg: s, pos: s.tail[i].pos, first: s.tail[i].first}
	for _, b := range s.tail[i:] {
		if b.first >= limit || b.end-part.pos > int64(maxBytes) {
			break
		}
		part.n, part.NextOffset = b.end-part.pos, b.next
	}
	return part, part.n > 0
}
