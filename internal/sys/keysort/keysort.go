// SPDX-License-Identifier: Apache-2.0

// Package keysort sorts many byte strings without moving them. It sorts an array of small items instead. An item holds
// the index of a key, and the key's head: eight of its bytes, which decide most comparisons.
package keysort

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"
	"sync"
)

// An Item stands for the key at Index while keys are sorted. Head is compared first.
type Item struct {
	Head  uint64
	Index uint32
	State uint8 // for the caller
}

// Numbered returns items for the keys 0 to n-1, reusing the memory of buf if it is large enough.
func Numbered(buf []Item, n int) []Item {
	items := slices.Grow(buf[:0], n)[:n]
	for i := range items {
		items[i] = Item{Index: uint32(i)}
	}
	return items
}

var scratchPool = sync.Pool{New: func() any { return new(Scratch) }}

// A Scratch is pooled memory for sorting items.
type Scratch struct{ items []Item }

// NewScratch returns a Scratch from the pool.
func NewScratch() *Scratch { return scratchPool.Get().(*Scratch) }

// For returns an empty slice with the capacity that [Sort] needs for n items. It is valid until Free.
func (r *Scratch) For(n int) []Item {
	r.items = slices.Grow(r.items, 2*n)
	return r.items
}

// Free returns r to the pool.
func (r *Scratch) Free() { scratchPool.Put(r) }

// Sort sorts items by key, then by index. It needs cap(items) >= 2*len(items), and uses the spare half as scratch
// space.
func Sort(items []Item, key func(index uint32) []byte) []Item {
	SetHeads(items, key)
	return SortHeaded(items, key)
}

// SortHeaded is like [Sort], for items whose heads are already set.
func SortHeaded(items []Item, key func(index uint32) []byte) []Item {
	n := len(items)
	sortRun(items[:n:n], items[n:2*n], key)
	return items
}

// sortRun sorts items. It uses the slice other, which has the same length, as scratch space. A large group of items
// with equal heads is sorted again by the next bytes in which their keys differ.
func sortRun(items, other []Item, key func(index uint32) []byte) {
	copy(items, sortByHead(items, other))
	for from, to := 0, 0; from < len(items); from = to {
		for to < len(items) && items[to].Head == items[from].Head {
			to++
		}
		run := items[from:to]
		if len(run) > fewEqual {
			SetHeads(run, key)
			if slices.ContainsFunc(run, func(it Item) bool { return it.Head != run[0].Head }) {
				sortRun(run, other[from:to], key)
				continue
			}
		}
		if len(run) > 1 {
			slices.SortFunc(run, func(a, b Item) int {
				if c := bytes.Compare(key(a.Index), key(b.Index)); c != 0 {
					return c
				}
				return cmp.Compare(a.Index, b.Index)
			})
		}
	}
}

// fewEqual is the largest group of items with equal heads that is sorted by comparing whole keys.
const fewEqual = 8

// SetHeads sets the head of each item to the eight bytes after the common prefix of all keys.
func SetHeads(items []Item, key func(index uint32) []byte) {
	same := commonPrefix(items, key)
	for i := range items {
		items[i].Head = HeadAt(key(items[i].Index), same)
	}
}

// LastOfEach keeps only the last of the sorted items with each key. It overwrites items.
func LastOfEach(items []Item, key func(index uint32) []byte) []Item {
	last := items[:0]
	for i, it := range items {
		if i+1 == len(items) || items[i+1].Head != it.Head || !bytes.Equal(key(items[i+1].Index), key(it.Index)) {
			last = append(last, it)
		}
	}
	return last
}

// commonPrefix returns the length of the prefix that all keys share.
func commonPrefix(items []Item, key func(index uint32) []byte) int {
	if len(items) == 0 {
		return 0
	}
	first := key(items[0].Index)
	n := len(first)
	for i := range items[1:] {
		n = Alike(first[:n], key(items[i+1].Index))
	}
	return n
}

// fewItems is the smallest number of items for which a radix sort is used.
const fewItems = 256

// sortByHead sorts items by head, with an LSD radix sort that skips the bytes in which all heads are equal. It returns
// either items or the scratch slice other, which must have the same length.
func sortByHead(items, other []Item) []Item {
	if len(items) < fewItems {
		slices.SortFunc(items, func(a, b Item) int { return cmp.Compare(a.Head, b.Head) })
		return items
	}
	differ := uint64(0)
	for i := range items {
		differ |= items[i].Head ^ items[0].Head
	}
	for shift := 0; shift < 64; shift += 8 {
		if differ>>shift&0xff == 0 {
			continue
		}
		var begins [256]uint32
		for i := range items {
			begins[items[i].Head>>shift&0xff]++
		}
		sum := uint32(0)
		for d, n := range begins {
			begins[d], sum = sum, sum+n
		}
		for i := range items {
			d := items[i].Head >> shift & 0xff
			other[begins[d]] = items[i]
			begins[d]++
		}
		items, other = other, items
	}
	return items
}

// Head returns the first eight bytes of key as a number that sorts like them. Shorter keys are padded with zeros.
func Head(key []byte) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	var b [8]byte
	copy(b[:], key)
	return binary.BigEndian.Uint64(b[:])
}

// HeadAt returns Head(key[from:]). It is faster than that call if the whole key has at least eight bytes.
func HeadAt(key []byte, from int) uint64 {
	if len(key) < 8 {
		return Head(key[from:])
	}
	at := min(from, len(key)-8)
	return binary.BigEndian.Uint64(key[at:]) << (8 * uint(from-at))
}

// Alike returns the length of the common prefix of two keys.
func Alike(a, b []byte) int {
	n, i := min(len(a), len(b)), 0
	for ; i+8 <= n; i += 8 {
		if differ := binary.LittleEndian.Uint64(a[i:]) ^ binary.LittleEndian.Uint64(b[i:]); differ != 0 {
			return i + bits.TrailingZeros64(differ)/8
		}
	}
	for ; i < n; i++ {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

// Merge is like [Sort], for items that mostly come in long sorted runs. It needs no spare capacity.
func Merge(items []Item, key func(index uint32) []byte) []Item {
	SetHeads(items, key)
	return mergeRuns(items, func(a, b Item) bool {
		if a.Head != b.Head {
			return a.Head < b.Head
		}
		return bytes.Compare(key(a.Index), key(b.Index)) < 0
	})
}

// mergeRuns is a stable sort that merges the existing sorted runs of s in pairs.
func mergeRuns[E any](s []E, less func(a, b E) bool) []E {
	runs := []int{0} // start of each run
	for i := 1; i < len(s); i++ {
		if less(s[i], s[i-1]) {
			runs = append(runs, i)
		}
	}
	var other []E
	for len(runs) > 1 {
		if other == nil {
			other = make([]E, len(s))
		}
		merged := runs[:0]
		for i := 0; i < len(runs); i += 2 {
			from, mid, end := runs[i], len(s), len(s)
			if i+1 < len(runs) {
				mid = runs[i+1]
			}
			if i+2 < len(runs) {
				end = runs[i+2]
			}
			mergeInto(other[from:end], s[from:mid], s[mid:end], less)
			merged = append(merged, from)
		}
		s, other, runs = other, s, merged
	}
	return s
}

func mergeInto[E any](dst, a, b []E, less func(a, b E) bool) {
	for n := range dst {
		if len(b) == 0 || len(a) > 0 && !less(b[0], a[0]) {
			dst[n], a = a[0], a[1:]
		} else {
			dst[n], b = b[0], b[1:]
		}
	}
}
