// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
)

// The changelog has all committed data, so the backing store may lag behind. The write buffer of each commit waits in
// memory, and is merged with those of later commits. Each key is then written once per many commits, in key order, and
// usually by a bulk load that creates a whole table file.

// loadBytes is the size from which changes are written with [BackingStore.Load]. Load costs less per key than Apply,
// but has a higher fixed cost.
const loadBytes = 512 << 10

// boundLag keeps the committed buffers within limit bytes, and their number within maxCommitted.
func (s *stack) boundLag(limit int64) error {
	s.dropExpired()
	s.mergeScanned()
	many := s.committed >= s.maxCommitted
	if s.laggingBytes >= limit && (many || s.loading == nil) {
		return s.freeMemory(limit)
	}
	if many {
		from := s.mergeStart()
		s.keepMerged(from, s.committed, s.merge(from, s.committed))
	}
	return nil
}

// mergedPerSearch is about how many records are merged in the time that a scan spends on one more write buffer.
const mergedPerSearch = 6

// mergeScanned merges the newest committed buffers if that pays off for scans. It compares the cost of the merge with
// the time that the scans since the last commit have spent on searching these buffers separately.
func (s *stack) mergeScanned() {
	scans, from, size := s.scans, s.committed, 0
	s.scans = 0
	for i := s.committed - 1; i > 0 || i == 0 && s.loading == nil; i-- {
		if size += s.buffers[i].Len(); size < scans*mergedPerSearch*(s.committed-1-i) {
			from = i
		}
	}
	if from < s.committed {
		s.keepMerged(from, s.committed, s.merge(from, s.committed))
	}
}

// dropExpired frees the oldest committed buffers if all their rows have expired. It replaces them by one buffer without
// rows, which keeps the store's time metadata and the changelog position.
func (s *stack) dropExpired() {
	if s.committed == 0 || s.loading != nil {
		return
	}
	_, floor, expires := s.buffers[s.committed-1].Times()
	n, rows := 0, 0
	for ; expires && n < s.committed && s.buffers[n].marks.reach <= floor; n++ {
		rows += s.buffers[n].Len() - s.buffers[n].firstRow()
	}
	if rows > 0 {
		s.keepMerged(0, n, marksOf(s.buffers[:n]))
	}
}

// mergeStart returns the index from which the committed buffers are worth merging. It picks the oldest buffer that is
// no larger than all newer ones together, or else the last two buffers. A key is therefore copied a logarithmic number
// of times.
func (s *stack) mergeStart() int {
	first := 0
	if s.loading != nil {
		first = 1
	}
	after := s.buffers[s.committed-1].bytes()
	from := s.committed - 2
	for i := from; i >= first; i-- {
		if s.buffers[i].bytes() <= after {
			from = i
		}
		after += s.buffers[i].bytes()
	}
	return from
}

// freeMemory merges the committed buffers if that brings them below three quarters of limit, and otherwise writes them
// to the backing store. If s.keepNewer is set, it handles only the older half of the buffers, because the rows of the
// newer half may be deleted or expire before they have to be written.
func (s *stack) freeMemory(limit int64) error {
	if err := s.waitLoaded(); err != nil {
		return err
	}
	n, kept := s.committed, int64(0)
	for s.keepNewer && n > 1 && s.committed-n < s.maxCommitted/2 && kept+s.buffers[n-1].bytes() <= limit/2 {
		n--
		kept += s.buffers[n].bytes()
	}
	m := s.merge(0, n)
	if n > 1 && kept+m.bytes() < limit/4*3 {
		s.keepMerged(0, n, m)
		return nil
	}
	return s.write(m)
}

// apply writes all committed buffers to the backing store.
func (s *stack) apply() error {
	if err := s.waitLoaded(); err != nil || !s.headerPending {
		return err
	}
	return s.write(s.merge(0, s.committed))
}

// merge returns the last change of each key in the committed buffers [from, to). It skips the rows that have expired as
// of the last commit, even if the buffers belong to earlier commits. A crash cannot make these rows needed again,
// because the restore replays the changelog up to the last commit.
func (s *stack) merge(from, to int) *merged {
	gone := func([]byte) bool { return false }
	if s.committed > 0 && s.buffers[s.committed-1].rows != nil {
		keep, newest := newestKeepFrom(s.buffers[:s.committed]), s.buffers[s.committed-1]
		gone = func(key []byte) bool { return expired(key, keep) || newest.hides(key) }
	}
	return mergeBuffers(s.buffers[from:to], gone)
}

// keepMerged replaces the committed buffers [from, to) by one.
func (s *stack) keepMerged(from, to int, m *merged) {
	l, c := m.buffer(s.seed), commit{header: s.commits[to-1].header}
	for _, one := range s.commits[from:to] {
		c.logged += one.logged
	}
	s.replace(from, to, []*WriteBuffer{l}, []commit{c})
}

// replace replaces the committed buffers [from, to).
func (s *stack) replace(from, to int, buffers []*WriteBuffer, commits []commit) {
	change := bytesOf(buffers) - bytesOf(s.buffers[from:to])
	s.bufferBytes += change
	s.laggingBytes += change
	s.committed += len(buffers) - (to - from)
	if s.cachedBuffers >= len(s.buffers)-from {
		s.cachedBuffers += len(buffers) - (to - from)
	} else {
		s.cachedBuffers = min(s.cachedBuffers, len(s.buffers)-to)
	}
	s.buffers = slices.Concat(s.buffers[:from], buffers, s.buffers[to:]) // scans may hold the old slice
	s.commits = slices.Replace(s.commits, from, to, commits...)
	s.publish()
}

func bytesOf(buffers []*WriteBuffer) (n int64) {
	for _, l := range buffers {
		n += l.bytes()
	}
	return n
}

// write hands the oldest committed buffers to the backing store, and removes expired rows there.
func (s *stack) write(m *merged) error {
	n, h := len(m.buffers), s.header
	if n < s.committed {
		h = s.commits[n-1].header
	}
	w := m.writes()
	s.cold, s.baseReads = 4*s.baseReads > w.Len(), 0
	if w.Len() > 0 {
		s.filterBefore(int64(w.Len()))
		s.top.raise(m.write(m.picks[w.Len()-1]).Key)
		s.writtenUpTo = s.buffers[n-1].marks.reach
	}
	s.noteWritten(m)
	var err error
	if w.Bytes() >= loadBytes {
		err, w = s.base.Load(w, h), nil
	}
	if err == nil {
		err = s.applyAndPrune(w, h, newestKeepFrom(s.buffers[:s.committed]))
	}
	if err != nil {
		return fmt.Errorf("apply to store %s: %w", s.name, err)
	}
	s.headerPending = n < s.committed
	s.replace(0, n, nil, nil)
	return nil
}

// applyAndPrune applies w to the backing store, and in the same step removes all rows whose keys sort before the last
// argument. Both w and that argument may be nil.
func (s *stack) applyAndPrune(w *Writes, h Header, keep []byte) error {
	if bytes.Compare(keep, s.prunedBefore) > 0 {
		w = cmp.Or(w, &Writes{})
		w.DeleteRange(firstRow, keep)
		s.ahead.forget()
	}
	if w != nil {
		if err := s.base.Apply(w, h); err != nil {
			return err
		}
	}
	if keep != nil {
		s.prunedBefore = keep
	}
	return nil
}

// noteWritten is called with the changes that go to the backing store. It updates what the store knows about the
// backing store's contents: the Bloom filter, the packed rows and the values that were read ahead.
func (s *stack) noteWritten(m *merged) {
	followers := make([]*packed, 0, 2)
	if s.packed.rows != nil {
		followers = append(followers, &s.packed)
	}
	if s.packedView.follows() {
		followers = append(followers, &s.packedView.rows.packed)
	}
	if s.filter.bits == nil && len(followers) == 0 && len(s.ahead.streams) == 0 {
		return
	}
	var hashes [prefetchKeys]uint64
	set, limit := make([]uint64, 0, prefetchKeys), s.packLimit()
	for picks := range slices.Chunk(m.picks, prefetchKeys) {
		set = set[:0]
		for i, p := range picks {
			c := m.write(p)
			hashes[i] = s.hash(c.Key)
			if s.ahead.invalidate(hashes[i], c.Key); !c.Delete {
				set = append(set, hashes[i])
			}
		}
		if s.filter.bits != nil {
			s.filter.bits.AddAll(set)
		}
		for _, packed := range followers {
			packed.rows.Prefetch(hashes[:len(picks)])
			for i, p := range picks {
				packed.note(hashes[i], m.write(p), limit)
			}
		}
	}
	if s.packedView.follows() && s.packedView.rows.partial {
		s.dropView()
	}
}

// newestKeepFrom returns the key before which all rows have expired, according to the newest buffer that has such a
// key. It returns nil if no buffer has one.
func newestKeepFrom(buffers []*WriteBuffer) []byte {
	for _, l := range slices.Backward(buffers) {
		if l.keepFrom != nil {
			return l.keepFrom
		}
	}
	return nil
}

func expired(key, keep []byte) bool {
	return bytes.Compare(key, keep) < 0 && bytes.Compare(key, firstRow) >= 0
}
