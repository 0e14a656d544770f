// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// tailBatches is the number of recent batches whose positions a segment remembers. Caught-up followers and consumers
// read only these batches, so their reads need no index lookup.
const tailBatches = 16

// A tailBatch says where a batch lies.
type tailBatch struct {
	first, next int64 // the batch's first offset, and the offset after its last
	pos, end    int64 // the batch's byte range in the file
	place       int64 // the position of its copy in the cache [Recent], or noPlace
}

// remember records the batch that was just written at pos. The caller holds Log.mu.
func (s *segment) remember(h *recordbatch.Header, batch []byte, pos int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.tail) == tailBatches {
		s.tail = append(s.tail[:0], s.tail[tailBatches/2:]...)
	}
	place := int64(noPlace)
	if s.followed > 0 {
		s.followed--
		place = s.log.cfg.Recent.add(batch)
	}
	s.tail = append(s.tail, tailBatch{h.BaseOffset, h.NextOffset(), pos, pos + int64(h.Length), place})
}

// sliceTail is like [segment.slice], but does not read the file. It returns false unless the start offset is in a
// remembered batch that fits into maxBytes. It never returns a batch that is still being appended, because the argument
// limit is at most the log end offset.
func (s *segment) sliceTail(from int64, maxBytes int, limit int64) (Slice, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := len(s.tail) - 1
	for i >= 0 && s.tail[i].first > from {
		i--
	}
	if i < 0 || from >= s.tail[i].next {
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

// readTail fills p from the cache [Recent] with the bytes at the file position pos. It returns false unless all of them
// are cached. A read of remembered batches also turns on caching for the next batches, because it shows that a reader
// has caught up.
func (s *segment) readTail(p []byte, pos int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := len(s.tail) - 1
	for i >= 0 && s.tail[i].pos > pos {
		i--
	}
	if i < 0 {
		return false
	}
	s.followed = tailBatches
	for _, b := range s.tail[i:] {
		n := min(int64(len(p)), b.end-pos)
		if b.place == noPlace || !s.log.cfg.Recent.read(p[:n], b.place+pos-b.pos) {
			return false
		}
		if p, pos = p[n:], pos+n; len(p) == 0 {
			return true
		}
	}
	return false
}
