// SPDX-License-Identifier: Apache-2.0

package state

import "math"

// In many joins a key has one row, and one record of the other stream meets it: an order and its payment. On the shelf
// such a row takes more than twice its size, beside its copy in a layer. So while nearly all keys are new, a key's first row
// skips the shelf, and is noted as if it had been evicted. Its number leads to it in the open layer or a sealed one
// (layer_numbers.go), and the cache keeps layers that the base already has (core_written.go). The row comes to the shelf
// when it is read the second time, or together with later rows of its key.

const (
	// A store reviews whether rows skip the shelf after so many of them, and sooner if its shelf is small.
	reviewRows      = 4096
	leastReviewRows = 16
	shelfRowBytes   = 256 // about what a key with one short row takes there
)

// lone counts the rows of a join buffer that are put between two reviews.
type lone struct {
	period, left int // rows in all, and those still to come
	firsts       int // rows whose key had no other
	met          int // lookups that the shelf has answered with a row, or would have
}

// pays reports whether the shelf would have been of little use. plain values are only copied when they are decoded. For
// others, even one decoding costs more than a place on the shelf.
func (n lone) pays(plain bool) bool {
	if n.period == 0 || 8*n.firsts < 7*n.period {
		return false
	}
	return 4*n.met < n.period || plain && 4*n.met < 5*n.period
}

// noneSkipped is after all times.
const noneSkipped = math.MaxInt64

// review decides whether first rows skip the shelf in the next period, and makes room for their times.
func (s *core[V]) review() {
	h := s.shelf
	pays := h.lone.pays(s.flat || s.valueLen != nil)
	period := int(min(max(h.timesLimit/shelfRowBytes, leastReviewRows), reviewRows))
	h.lone, h.skips = lone{period: period, left: period}, false
	// A full table forgets the notes even of a moment ago. It must not be full more often than the shelf.
	if pays && h.times.RoughBytes() <= h.timesLimit/2 {
		// The shelf hardly grows now, so time must rotate it: nobody asks for what has stayed old for a whole window.
		if h.trimIdle(s.shelfLimit); h.completeAfter >= h.oldUpTo {
			h.rotate()
			h.oldUpTo = s.reach()
		}
		h.completeAfter, h.askedFrom = h.stale(), notAsked
		h.skips = h.times.Reserve(period, h.completeAfter, h.timesLimit)
	}
	s.written.wanted = h.skips
}

// skip counts a row of a join buffer that is put at p, and reports whether it has noted the row in place of the shelf.
func (h *shelf[V]) skip(p spot[V], hash uint64, time, number int64) bool {
	if h.lone.left--; !p.first {
		return false
	}
	if h.lone.firsts++; !h.skips {
		return false
	}
	h.times.Raise(hash, time, h.note(time, number))
	h.skippedFrom = min(h.skippedFrom, time)
	return true
}

// countRecall counts the lookup of a row with a number, if it is so recent that a full shelf would have it.
func (s *core[V]) countRecall(number int64) {
	if h := s.shelf; int64(s.clock.now.seq-uint32(number))*(shelfRowBytes+int64(s.typicalBytes)) < h.timesLimit { // half the cache
		h.lone.met++
	}
}

// openRow returns the dirty entry of the row in keyBuf, which the shelf lacks, or nil.
func (s *core[V]) openRow(rest int64) *entry[V] {
	first, end := s.clock.sealed.seq, s.clock.now.seq
	isNew := s.shelf.numbered && uint32(rest)-first < end-first
	if len(s.dirty) == 0 || !isNew && !s.shelf.hidden {
		return nil
	}
	s.indexLoose()
	if e := s.young.find(s.hash(s.keyBuf), s.keyBuf); e != nil && e.cell.state&cellDirty != 0 {
		return e
	}
	return nil
}

// sealedRow is inLayers for the row in keyBuf, which a note leads to. A row with a note was not changed after its Put.
func (s *core[V]) sealedRow(key []byte, rest int64) (body []byte, ok, found bool) {
	if !s.shelf.numbered || s.loading != nil { // the numbers of restored rows may repeat
		return inLayers(s.layersWith(key), s.hash(s.keyBuf), s.keyBuf)
	}
	if l := s.layerOf(uint32(rest)); l != nil {
		body, ok = l.numbered(uint32(rest), s.keyBuf)
	}
	return body, ok, ok
}

// layerOf returns the layer in which the row with a number was put, or nil if it is not in memory.
func (s *stack) layerOf(number uint32) *Layer {
	if l := layerOf(s.layers, number); l != nil {
		return l
	}
	return layerOf(s.written.layers, number)
}
