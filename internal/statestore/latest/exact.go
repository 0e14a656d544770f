// SPDX-License-Identifier: Apache-2.0

package latest

import "github.com/millrace/millrace/internal/statestore/prefetch"

const (
	slotBytes = 4 + 8 + 4
	// Load factors, in eighths. A table is rebuilt when 7/8 of its slots are used, and afterwards at most 6/8 are.
	full, crowded = 7, 6
)

// An exact table maps each hash to a time and a note, which is a number chosen by the caller. The zero value is empty,
// and has no capacity.
type exact struct {
	tags   []uint32 // upper halves of hashes, with open addressing; 0 is free
	values []slotValue
	used   int
	stale  int64 // times up to this one are stale, and may be dropped; set by Reserve
	newest int64
}

// A slotValue is the time and note in a slot. The time is split in halves to avoid padding.
type slotValue struct {
	time [2]uint32
	note uint32
}

func slotValueOf(time int64, note uint32) slotValue {
	return slotValue{[2]uint32{uint32(time), uint32(time >> 32)}, note}
}

func (f *slotValue) at() int64 { return int64(f.time[1])<<32 | int64(f.time[0]) }

// Bytes returns the table's memory.
func (t *exact) Bytes() int64 { return slotBytes * int64(len(t.tags)) }

// Newest returns an upper bound of all times in the table.
func (t *exact) Newest() int64 {
	if t.used == 0 {
		return Never
	}
	return t.newest
}

// Of returns the time of a hash, and its note or 0.
func (t *exact) Of(hash uint64) (time int64, note uint32) {
	if t.used > 0 {
		if i := t.slot(tagOf(hash)); t.tags[i] != 0 {
			return t.values[i].at(), t.values[i].note
		}
	}
	return Never, 0
}

// Prefetch is a hint that the hashes are looked up soon.
func (t *exact) Prefetch(hashes []uint64) {
	for i := 0; t.used > 0 && i < len(hashes); i++ {
		prefetch.Value(&t.tags[t.home(tagOf(hashes[i]))])
	}
}

// Raise sets the time and the note of a hash. If the hash already has a time that is not stale, it gets the later of
// the two times, and no note. Call Reserve first.
func (t *exact) Raise(hash uint64, time int64, note uint32) {
	t.newest = max(t.Newest(), time)
	tag := tagOf(hash)
	i := t.slot(tag)
	if t.tags[i] == 0 {
		t.used++
	} else if was := t.values[i].at(); was > t.stale {
		time, note = max(was, time), 0
	}
	t.tags[i], t.values[i] = tag, slotValueOf(time, note)
}

// DropNote removes the note of a hash.
func (t *exact) DropNote(hash uint64) {
	if t.used > 0 {
		t.values[t.slot(tagOf(hash))].note = 0
	}
}

// Remove removes the time and the note of a hash, which must be in the table. A later Reserve frees the slot.
func (t *exact) Remove(hash uint64) {
	t.values[t.slot(tagOf(hash))] = slotValueOf(Never, 0)
}

// Reserve ensures capacity for n more hashes. It may drop hashes whose time is at or before stale. If the table would
// exceed limit bytes, it changes nothing and returns false.
func (t *exact) Reserve(n int, stale, limit int64) bool {
	if 8*(t.used+n) <= full*len(t.tags) && t.Bytes() <= limit {
		t.stale = stale
		return true
	}
	for i, tag := range t.tags {
		if tag != 0 && t.values[i].at() > stale {
			n++
		}
	}
	size := int(min(2*int64(n), limit/slotBytes))
	if 8*n > crowded*size {
		return false
	}
	old := *t
	*t = exact{tags: prefetch.Zeros[uint32](size), values: make([]slotValue, size), stale: stale}
	for i, tag := range old.tags {
		if f := &old.values[i]; tag != 0 && f.at() > stale {
			t.Raise(uint64(tag)<<32, f.at(), f.note)
		}
	}
	return true
}

func tagOf(hash uint64) uint32 { return max(uint32(hash>>32), 1) }

// home returns the first slot to probe for a tag. It preserves the order of tags, so a rebuilt table is filled from
// front to back.
func (t *exact) home(tag uint32) int { return int(uint64(tag) * uint64(len(t.tags)) >> 32) }

// slot returns the slot of a tag, or the free one for it.
func (t *exact) slot(tag uint32) int {
	i := t.home(tag)
	for t.tags[i] != 0 && t.tags[i] != tag {
		if i++; i == len(t.tags) {
			i = 0
		}
	}
	return i
}
