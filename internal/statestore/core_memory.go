// SPDX-License-Identifier: Apache-2.0

package statestore

import "github.com/millrace/millrace/internal/statestore/budget"

// This file bounds the memory of a store's entry cache. The cache has a young and an old [generation]. An entry is
// dirty if it has changed since the last [Core.Seal], and otherwise clean. Only clean entries can be evicted.

// cacheBytes returns the current memory limit for clean entries.
func (s *core) cacheBytes() int64 {
	limit := s.share.Cache(s.opt.CacheBytes)
	beside := s.filter.bits.Bytes() + s.ahead.bytes + min(s.reserved, limit/2) + s.liveBytes()
	if s.keyCache != nil {
		// The times of evicted keys count for at most half of the limit. The key cache needs the other half for rows,
		// or a join would read even the most recent rows from disk.
		beside += min(s.keyCache.times.Bytes(), limit/2)
	}
	if s.packed.rows != nil {
		beside = min(beside+s.packed.rows.Bytes(), limit/16*15)
	}
	return max(limit-beside, min(limit, budget.LeastCache))
}

// add adds an entry for the key in s.keyBuf to the young generation. If the cache is full, it first evicts old entries.
func (s *core) add(hash uint64, vlen uint32) *entry {
	if s.mostlyVoid() {
		s.forgetVoid()
	}
	if limit := s.cacheBytes(); s.young.bytes-s.dirtyBytes+s.old.bytes > limit {
		s.packing.period.evicted = true
		s.evict(limit)
	}
	return s.young.add(hash, s.keyBuf, vlen)
}

// evict drops the oldest clean entries, until the remaining clean ones take about limit bytes.
func (s *core) evict(limit int64) {
	clean := s.young.bytes - s.dirtyBytes
	if clean > limit && clean > s.dirtyBytes/2 {
		s.rotate()
		clean = 0
		s.memory()
	}
	if s.old.n > 0 && !s.old.dropFirst(limit-clean, s.young) {
		s.old = s.entries.newGeneration()
	}
}

// rotate drops the old generation, and the young one becomes old. Dirty entries move to the new young
// generation.
func (s *core) rotate() {
	s.compactDirty()
	s.order = dirtyOrder{} // its keys point into entries whose memory will be reused
	s.old, s.young, s.cachedBuffers = s.young, s.entries.newGeneration(), 0
	s.rotations++
	for i, index := range s.dirty {
		was := s.old.at(index)
		e := s.young.add(was.hash, s.old.key(was), was.vlen)
		s.values.slab.Copy(e.value(), was.value())
		e.takeState(was)
		e.removed, s.dirty[i] = was.removed, e.index
		s.old.unload(was)
	}
}

// memory implements [Core.Bytes], and reports the result to the budget.
func (s *core) memory() (dirty, cached int64) {
	s.dropUnfitPack()
	open, spare := s.journal.bytes()
	open += s.dirtyBytes
	dirty, cached = open+s.bufferBytes, s.young.bytes+s.old.bytes-s.dirtyBytes+spare
	cached += max(0, s.young.spare-s.young.bytes) + s.reserved + s.filter.bits.Bytes() + s.ahead.bytes + s.packedBytes() + s.liveBytes()
	if s.keyCache != nil {
		cached += s.keyCache.memory()
	}
	if s.clock != nil && s.clock.waiting != nil {
		cached += s.clock.waiting.keys.Bytes()
	}
	if s.standby != nil {
		s.laggingBytes = s.fold.rows.bytes()
		dirty += s.laggingBytes
	} else if s.fold != nil {
		dirty += s.fold.size()
	}
	s.share.Tell(dirty, open, cached, s.laggingBytes, s.packedBytes())
	if s.keyCache != nil {
		s.limitKeyCache()
	}
	return dirty, cached
}

// Shrink implements [Core].
func (s *core) Shrink(target int64) {
	if _, cached := s.memory(); cached > target {
		s.old = s.entries.newGeneration()
	}
	if _, cached := s.memory(); cached > target {
		s.rotate()
		s.old = s.entries.newGeneration()
		s.journal.freeSpare()
	}
	if _, cached := s.memory(); s.keyCache != nil && cached > target {
		s.keyCache.rotate()
	}
	if _, cached := s.memory(); s.keyCache != nil && cached > target {
		s.keyCache.rotate()
	}
	if _, cached := s.memory(); s.keyCache != nil && cached > target {
		s.keyCache.dropTimes()
	}
	if _, cached := s.memory(); s.clock != nil && s.clock.waiting != nil && cached > target {
		s.clock.waiting.dropLater()
	}
	if _, cached := s.memory(); cached > target {
		s.filter.drop()
		s.packed.drop()
		s.ahead.forget()
		s.live = nil
	}
	s.memory()
}

// Trim implements [Core]. Unlike Shrink, it keeps the newer entries and the store's indexes.
func (s *core) Trim() {
	if s.memory(); !s.share.Exceeded() {
		return
	}
	target := s.share.Steady()
	if s.keyCache != nil {
		s.keyCache.trimIdle(target)
	} else {
		s.evict(target)
	}
	if s.liveBytes() > s.liveLimit() {
		s.live = nil
	}
	if s.filter.bits != nil {
		s.filter.dropUnfit(s.share.Beside(s.opt.CacheBytes) / 2)
	}
	s.memory()
}
