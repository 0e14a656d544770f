// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

// A keyItem stands for the key at index while keys are sorted. head is compared first.
type keyItem struct {
	head  uint64
	index uint32
	state uint8 // for the caller
}

// sortByKey sorts items by key, then by index. It uses the capacity behind them, which must be as large
// again. Eight bytes after the common prefix of all keys decide most comparisons; they lie side by side
// in the items.
func sortByKey(items []keyItem, key func(index uint32) []byte) []keyItem {
	setHeads(items, key)
	return sortHeaded(items, key)
}

// sortHeaded is sortByKey for items whose heads are set.
func sortHeaded(items []keyItem, key func(index uint32) []byte) []keyItem {
	n := len(items)
	sortRun(items[:n:n], items[n:2*n], key)
	return items
}

// sortRun sorts items, and uses other, which is as long. Many items with one head are sorted by the next bytes in
// which they differ.
func sortRun(items, other []keyItem, key func(index uint32) []byte) {
	copy(items, sortByHead(items, other))
	for from, to := 0, 0; from < len(items); from = to {
		for to < len(items) && items[to].head == items[from].head {
			to++
		}
		run := items[from:to]
		if len(run) > fewEqual {
			setHeads(run, key)
			if slices.ContainsFunc(run, func(it keyItem) bool { return it.head != run[0].head }) {
				sortRun(run, other[from:to], key)
				continue
			}
		}
		if len(run) > 1 {
			slices.SortFunc(run, func(a, b keyItem) int {
				if c := bytes.Compare(key(a.index), key(b.index)); c != 0 {
					return c
				}
				return cmp.Compare(a.index, b.index)
			})
		}
	}
}

// fewEqual: up to so many items with one head are sorted by their whole keys.
const fewEqual = 8

// setHeads sets the heads of items: the eight bytes after the common prefix.
func setHeads(items []keyItem, key func(index uint32) []byte) {
	same := commonPrefix(items, key)
	for i := range items {
		items[i].head = head(key(items[i].index)[same:])
	}
}

// lastOfEach keeps the last of sorted items with the same key. It overwrites items.
func lastOfEach(items []keyItem, key func(index uint32) []byte) []keyItem {
	last := items[:0]
	for i, it := range items {
		if i+1 == len(items) || items[i+1].head != it.head || !bytes.Equal(key(items[i+1].index), key(it.index)) {
			last = append(last, it)
		}
	}
	return last
}

// commonPrefix returns the length of the prefix that all keys share. In stores whose rows expire, that
// is the segment.
func commonPrefix(items []keyItem, key func(index uint32) []byte) int {
	if len(items) == 0 {
		return 0
	}
	first := key(items[0].index)
	n := len(first)
	for i := range items[1:] {
		n = alike(first[:n], key(items[i+1].index))
	}
	return n
}

// fewItems: fewer items than this are sorted by comparison.
const fewItems = 256

// sortByHead sorts items by head, with a radix sort from the last byte on that skips bytes in which all
// are equal. The result is in items or in other, which is as long.
func sortByHead(items, other []keyItem) []keyItem {
	if len(items) < fewItems {
		slices.SortFunc(items, func(a, b keyItem) int { return cmp.Compare(a.head, b.head) })
		return items
	}
	differ := uint64(0)
	for i := range items {
		differ |= items[i].head ^ items[0].head
	}
	for shift := 0; shift < 64; shift += 8 {
		if differ>>shift&0xff == 0 {
			continue
		}
		var begins [256]uint32
		for i := range items {
			begins[items[i].head>>shift&0xff]++
		}
		sum := uint32(0)
		for d, n := range begins {
			begins[d], sum = sum, sum+n
		}
		for i := range items {
			d := items[i].head >> shift & 0xff
			other[begins[d]] = items[i]
			begins[d]++
		}
		items, other = other, items
	}
	return items
}

// head returns the first eight bytes of key as a number of the same order. Shorter keys are padded with
// zeros.
func head(key []byte) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	var b [8]byte
	copy(b[:], key)
	return binary.BigEndian.Uint64(b[:])
}

// alike returns the length of the common prefix of two keys.
func alike(a, b []byte) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

// mergeRuns sorts s and keeps the order of equal elements. It merges sorted runs in pairs.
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
