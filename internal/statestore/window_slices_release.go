// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"errors"
	"math"

	"github.com/millrace/millrace/internal/statestore/expiryqueue"
	"github.com/millrace/millrace/internal/statestore/slab"
)

// A stackCache keeps the stacks of the keys whose windows are being released. If memory is short, the stacks get less
// deep, so the slices are read more often. Only then do further keys go without a stack.
type stackCache struct {
	byKey    map[string]*sliceStack
	bytes    int64
	halvings int // of the depth
}

const (
	maxHalvings = 11  // leaves a depth of 32
	stackBytes  = 224 // a stack and its map entry, without key and elements
)

func (c *stackCache) depth() int { return maxStackDepth >> c.halvings }

// Released is [WindowStore.Released].
func (s *WindowCore) Released(t int64) {
	s.dropStacks()
	s.sliced = nil
	s.timedCore.Released(t)
}

// Discard implements [Core].
func (s *WindowCore) Discard() {
	s.dropStacks()
	s.sliced = nil
	s.core.Discard()
}

// Shrink implements [Core].
func (s *WindowCore) Shrink(target int64) {
	s.core.Shrink(target)
	if _, cached := s.memory(); cached > target {
		s.dropStacks()
		s.memory()
	}
}

func (s *WindowCore) dropStacks() { s.stacks, s.reserved = stackCache{halvings: s.stacks.halvings}, 0 }

// stacksLimit returns the memory limit of the stacks: half of the cache's.
func (s *WindowCore) stacksLimit() int64 { return s.share.Beside(s.opt.CacheBytes) / 2 }

// countStack trims the stack of a key, and updates the memory of the cache.
func (s *WindowCore) countStack(st *sliceStack, keyLen int) {
	st.trim(s.stacks.depth())
	bytes := int64(stackBytes+keyLen+24*cap(st.parts)+16*cap(st.pending)) + st.merged.Bytes()
	if !s.flat {
		bytes += int64(len(st.parts)) * int64(s.typicalBytes)
	}
	s.stacks.bytes, st.bytes = s.stacks.bytes+bytes-st.bytes, bytes
}

// keepStack caches the stack of a key if memory allows.
func (s *WindowCore) keepStack(key []byte, st *sliceStack, limit int64) {
	c := &s.stacks
	if st.bytes == 0 {
		if c.byKey == nil {
			c.byKey = map[string]*sliceStack{}
		}
		c.byKey[string(key)] = st
	}
	for s.countStack(st, len(key)); c.bytes > limit && c.halvings < maxHalvings; {
		c.halvings++
		for key, st := range c.byKey {
			s.countStack(st, len(key))
		}
	}
	if c.bytes > limit {
		s.forgetStack(key)
	}
	s.reserved = c.bytes
}

func (s *WindowCore) forgetStack(key []byte) {
	if st := s.stacks.byKey[string(key)]; st != nil {
		delete(s.stacks.byKey, string(key))
		s.stacks.bytes -= st.bytes
		s.reserved = s.stacks.bytes
	}
}

// deepenStacks undoes one halving of their depth if the stacks take little memory.
func (s *WindowCore) deepenStacks() {
	if s.stacks.halvings > 0 && s.stacks.bytes < s.stacksLimit()/4 {
		s.stacks.halvings--
	}
}

// stackAt returns the stack of a key, exact for the window at from.
func (s *WindowCore) stackAt(key []byte, from int64) (*sliceStack, error) {
	st := s.stacks.byKey[string(key)]
	if st == nil {
		st = newSliceStack(s.slicing)
		st.withoutOwn = st.sliding
	}
	switch {
	case from > st.until:
		return st, s.loadStack(st, key, from)
	case from > st.exact:
		return st, s.fillGap(st, key, from)
	}
	return st, nil
}

// takerOf returns the function that releases the windows of a key.
func (s *WindowCore) takerOf(key []byte, fn releaser) windowTaker {
	return func(start int64, v slab.Ref, timestamp int64, failed error) error {
		if failed != nil {
			return s.mergeFailed(failed)
		}
		return fn(key, start, 0, v, timestamp)
	}
}

// A sliceRelease is the release of the windows that start in one segment, up to the time to. It takes keys in order.
// The releaser is not a field, because it would then escape to the heap for every store.
type sliceRelease struct {
	s     *WindowCore
	to    int64
	limit int64 // of the stacks

	key  []byte // never nil, which would be a null
	done int64  // the windows of key have been released up to this time
}

// releaseSlices is release for a store of slices. The index has the first window of each slice, and the next window of
// each key whose last result had slices that count for more.
func (s *WindowCore) releaseSlices(to int64, fn releaser) error {
	for k := s.clock; !k.releaseIfNoneDue(to); {
		from := max(s.NextRelease(), 0)
		r := sliceRelease{s: s, to: min(to, s.endOfSegment(from)), limit: s.stacksLimit(), key: []byte{}, done: NoTime}
		s.deepenStacks()
		err := r.indexed(fn)
		if err == nil && r.to > k.waiting.completeUpTo {
			err = r.scanned(from, fn)
		}
		if err != nil {
			return err
		}
		k.release(r.to)
	}
	return nil
}

// indexed releases the keys in the index, unless it omits some.
func (r *sliceRelease) indexed(fn releaser) error {
	w := r.s.clock.waiting
	if r.to > w.completeUpTo {
		return nil
	}
	if err := w.takeDue(r.to, r.s.rows.Segment, func(waitingRow) (bool, error) { return true, nil }); err != nil {
		return err
	}
	return w.giveEnded(func([]waitingRow) {}, func(due waitingRow) error { return r.cover(due.key, due.time, due.time, fn) })
}

// scanned releases the keys that a scan finds, and builds the index anew.
func (r *sliceRelease) scanned(from int64, fn releaser) error {
	s, w := r.s, r.s.clock.waiting
	w.keys, w.completeUpTo = expiryqueue.Queue{}, math.MaxInt64
	if err := s.releaseScanned(s.scan(bounds{}, r.to+1, math.MaxInt64, Forward), math.MaxInt64, func(key []byte, last, seq int64, _ slab.Ref, _ int64) error {
		if first := s.slicing.first(slice{last, uint32(seq)}); first > r.to {
			w.add(first, key)
		}
		return nil
	}); err != nil {
		return err
	}
	var segments []RawRows
	for lo, hi := from, s.slicing.lastFor(r.to); lo <= hi; lo = s.endOfSegment(lo) + 1 {
		segments = append(segments, scannedPlaces{s.scan(bounds{}, lo, min(hi, s.endOfSegment(lo)), Forward)})
	}
	rows := Span{}.Merge(segments...)
	for rows.Next() {
		key, last, _, err := s.Split(rows.Place())
		if err == nil {
			err = r.cover(key, max(from, s.slicing.firstFor(last)), min(last, r.to), fn)
		}
		if err != nil {
			return errors.Join(err, rows.Close())
		}
	}
	return rows.Err()
}

// cover releases the windows of a key that start in [from, upTo], and maybe later ones. The key has no unreleased
// window before from.
func (r *sliceRelease) cover(key []byte, from, upTo int64, fn releaser) error {
	if r.done == NoTime || !bytes.Equal(key, r.key) {
		r.key, r.done = append(r.key[:0], key...), from-1
	}
	for r.done < upTo {
		more, err := r.advance(max(from, r.done+1), fn)
		if err != nil {
			return err
		}
		if more {
			upTo = r.to
		}
	}
	return nil
}

// advance releases the windows of r.key from a time on, as far as one stack reaches. more is true if their slices count
// for later windows too.
func (r *sliceRelease) advance(from int64, fn releaser) (more bool, _ error) {
	s := r.s
	st, err := s.stackAt(r.key, from)
	if err != nil {
		return false, err
	}
	r.done = min(r.to, st.exact)
	if err := st.each(from, r.done, s.readerOf(r.key), s.takerOf(r.key, fn)); err != nil {
		return false, err
	}
	if more = st.reach > r.done; more && r.done == r.to {
		s.clock.waiting.add(st.next(r.done+1), r.key)
	}
	if more || len(st.pending) > 0 {
		s.keepStack(r.key, st, r.limit)
	} else {
		s.forgetStack(r.key)
	}
	return more, nil
}

// scannedPlaces gives the places of a scan of one segment, without values.
type scannedPlaces struct{ *rowScan }

func (p scannedPlaces) Next() bool       { return p.next() }
func (p scannedPlaces) Place() []byte    { return p.key[8:] }
func (p scannedPlaces) Value() []byte    { return nil }
func (p scannedPlaces) Timestamp() int64 { return p.timestamp }
func (p scannedPlaces) Err() error       { return p.err }
func (p scannedPlaces) Close() error     { return p.close() }
