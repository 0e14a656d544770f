// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// tailBatches is how many of its last batches a segment remembers. Caught-up followers and consumers read only these.
const tailBatches = 16

// A tailBatch says where a batch lies.
type tailBatch struct {
	first, next int64 // offsets
	pos, end    int64 // bytes
	place       int64 // of its copy in [Recent], or noPlace
}

// remember records the batch that was just written at pos. Only the appender calls it.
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

// sliceTail is [segment.slice] without reading the file. It returns false unless one of the remembered batches holds
// from and fits maxBytes. limit is not above the log end offset, so only published batches are returned.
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

// readTail fills p with the bytes at pos from [Recent]. It returns false unless all are cached. A read within the
// remembered batches turns on caching for the next batches.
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
