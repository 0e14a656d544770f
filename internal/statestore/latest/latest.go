// SPDX-License-Identifier: Apache-2.0

// Package latest keeps the latest time of many keys in little memory. It identifies a key by 31 bits of its hash, so a
// lookup may return another key's time. The result is then higher than the true time, and never lower.
package latest

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/statestore/bloom"
)

// Never is the time of a key that has none.
const Never = math.MinInt64

// A Table maps each hash to a time. At first, each hash has its exact time and an optional note, which is a number
// chosen by the caller. When that exact table is full, its hashes move to a Bloom filter (see era), where they take a
// tenth of the memory but share one time. The zero value is empty, and has no capacity.
type Table struct {
	exact
	eras []era
}

// An era is a Bloom filter of the hashes that were added in one period. Their shared time is the latest of their times.
// A lookup checks every era, so eras grow in size to keep their number small.
type era struct {
	hashes  *bloom.Filter
	n, room int
	newest  int64
}

const (
	eraBits  = 12 // per hash
	eraShare = 3  // a new era has room for 1/eraShare of the hashes in all earlier eras, or more
)

// spread expands a tag, which is the upper half of a hash, into a hash for a Bloom filter. The exact table keeps only
// tags, so the full hash is not available when its entries move to a filter.
func spread(tag uint32) uint64 {
	h := uint64(tag) * 0x9e3779b97f4a7c15
	return h ^ h>>32
}

// Bytes returns the table's memory.
func (t *Table) Bytes() int64 { return t.exact.Bytes() + t.roughBytes() }

// roughBytes returns the memory of the eras.
func (t *Table) roughBytes() (n int64) {
	for i := range t.eras {
		n += t.eras[i].hashes.Bytes()
	}
	return n
}

// Newest returns an upper bound of all times in the table.
func (t *Table) Newest() int64 {
	newest := t.exact.Newest()
	for i := range t.eras {
		newest = max(newest, t.eras[i].newest)
	}
	return newest
}

// Of returns the time of a hash, and its note or 0.
func (t *Table) Of(hash uint64) (time int64, note uint32) {
	time, note = t.exact.Of(hash)
	for i := range t.eras {
		if e := &t.eras[i]; !e.hashes.Lacks(spread(tagOf(hash))) {
			time, note = max(time, e.newest), 0
		}
	}
	return time, note
}

// Prefetch is a hint that the hashes are looked up soon.
func (t *Table) Prefetch(hashes []uint64) {
	t.exact.Prefetch(hashes)
	for i := range t.eras {
		for _, hash := range hashes {
			t.eras[i].hashes.Prefetch(spread(tagOf(hash)))
		}
	}
}

// Reserve ensures capacity for n more hashes. It may drop hashes whose time is at or before stale. It returns false if
// the table would exceed limit bytes.
func (t *Table) Reserve(n int, stale, limit int64) bool {
	t.eras = slices.DeleteFunc(t.eras, func(e era) bool { return e.newest <= stale })
	if t.exact.Reserve(n, stale, limit-t.roughBytes()) {
		return true
	}
	t.spill(stale)
	return t.exact.Reserve(n, stale, limit-t.roughBytes())
}

// spill moves the hashes of the exact table to an era, unless they are stale.
func (t *Table) spill(stale int64) {
	all, left := 0, -1
	for _, e := range t.eras {
		all, left = all+e.n, e.room-e.n
	}
	if t.used > left {
		room := max(t.used, all/eraShare)
		t.eras = append(t.eras, era{hashes: bloom.New(int64(room) * eraBits / 8), room: room, newest: Never})
	}
	e := &t.eras[len(t.eras)-1]
	for i, tag := range t.tags {
		if time := t.values[i].at(); tag != 0 && time > stale {
			e.hashes.Add(spread(tag))
			e.n, e.newest = e.n+1, max(e.newest, time)
		}
	}
	t.exact = exact{}
}
