// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"errors"

	"github.com/millrace/millrace/internal/statestore/bloom"
)

// A keyFilter is a Bloom filter of all keys in the backing store. It speeds up lookups of keys that the store does not
// have, such as new order ids or join keys without a match. Without it, such a lookup checks the separate filter of
// every table on disk.
//
// A store builds the filter once many lookups are futile, that is, find nothing. It scans the backing store in short
// steps, each of which costs about as much as the futile lookups since the last step. So starting a task needs no scan,
// and the filter need not be persisted. Written keys are added. Deleted and expired keys stay, until the filter is too
// full and is rebuilt.
type keyFilter struct {
	bits      *bloom.Filter // nil: there is none
	complete  bool          // the filter has all keys of the backing store
	unscanned []byte        // an incomplete filter has the keys below this one
	scanned   int64         // keys scanned so far
	minKeys   int64         // lower bound on the number of keys, after the backing store's estimate proved too low
	rest      int64         // steps to wait before the next estimate of the number of keys, which is expensive
	onTrial   bool          // built by filterBefore, and not yet shown to be needed

	lookups, absent int64 // lookups in the backing store since the last step, and the futile ones among them
}

const (
	filterStepEvery = 256                 // futile lookups per step
	filterStepKeys  = 8 * filterStepEvery // keys that a step scans
	filterStepBytes = 256 << 10           // bytes of rows after which a step ends early
	filterFromKeys  = 16 << 10            // with fewer keys, the backing store is fast enough
	filterFromShare = 8                   // a filter is built if at least one in this many lookups finds nothing
	filterIdle      = 256 << 10           // a filter is dropped after this many lookups without a step

	filterRoomyBits, filterLeastBits = 64, 6    // preferred and minimum bits per key of a new filter
	filterGrowsAt, filterCrowdedAt   = 0.4, 0.7 // fill ratios for a rebuild, if the filter can and cannot grow
)

// lacks reports that the backing store certainly does not have the key.
func (f *keyFilter) lacks(hash uint64, key []byte) bool {
	return f.bits != nil && f.bits.Lacks(hash) && (f.complete || bytes.Compare(key, f.unscanned) < 0)
}

// drop frees the filter.
func (f *keyFilter) drop() { *f = keyFilter{minKeys: f.minKeys, rest: f.rest} }

// countLookup counts a lookup that missed the buffers, and advances the filter when a step is due.
func (s *stack) countLookup(found bool) {
	f := &s.filter
	if f.lookups++; !found {
		f.absent++
	}
	switch {
	case f.absent == filterStepEvery:
		s.stepFilter()
		f.lookups, f.absent = 0, 0
	case f.lookups == filterIdle:
		f.drop()
	}
}

// stepFilter creates the filter, or drops it if it is too full or too large. It then continues the scan.
func (s *stack) stepFilter() {
	f, limit := &s.filter, s.share.Beside(s.opt.CacheBytes)/2
	f.rest, f.onTrial = f.rest-1, false
	if f.bits != nil {
		f.dropUnfit(limit)
	} else if base, ok := s.base.(Counted); ok && f.rest < 0 && f.lookups <= filterFromShare*f.absent {
		f.begin(max(base.About(), f.minKeys), limit)
	}
	if f.bits != nil && !f.complete && s.scanIntoFilter() != nil {
		f.drop() // a later lookup of the same data returns the error
	}
}

// filterBefore is called before a write of the given number of rows. If the backing store is empty and has had many
// lookups, it creates the filter now, which needs no scan. That filter is on trial: the next large write drops it,
// unless lookups have needed it. They will not if keys come in ascending order (stack_top.go).
func (s *stack) filterBefore(rows int64) {
	switch f := &s.filter; {
	case f.onTrial && rows >= filterFromKeys:
		f.drop()
	case f.bits == nil && s.top.known && s.top.empty && s.top.passed*filterFromShare >= rows:
		f.begin(rows, s.share.Beside(s.opt.CacheBytes)/2)
		f.complete, f.onTrial = f.bits != nil, f.bits != nil
	}
}

// begin creates an empty filter for the given number of keys, if they need one and it fits in limit bytes.
func (f *keyFilter) begin(keys, limit int64) {
	f.rest = max(keys, filterFromKeys) / filterStepKeys
	if keys >= filterFromKeys && keys*filterLeastBits/8 <= limit {
		size := keys * filterRoomyBits / 8
		if size > limit/4 { // take the whole limit now; growing to it later would not be worth another scan
			size = limit
		}
		f.bits = bloom.New(size)
	}
}

// dropUnfit drops a filter that is too full, or far above its memory limit. The limit falls when more stores are
// opened.
func (f *keyFilter) dropUnfit(limit int64) {
	fill, size := f.bits.Fill(), f.bits.Bytes()
	crowded := fill > filterCrowdedAt || fill > filterGrowsAt && 3*size <= 2*limit
	if crowded && !f.complete {
		f.minKeys = 2 * f.scanned
	}
	if crowded || 2*size > 3*limit {
		f.drop()
	}
}

// scanIntoFilter adds the next keys of the backing store.
func (s *stack) scanIntoFilter() error {
	f := &s.filter
	it, err := s.base.Iterate(f.unscanned, nil, Forward)
	if err != nil {
		return err
	}
	more, hashes := it.Next(), make([]uint64, 0, filterStepKeys)
	for size := 0; more && len(hashes) < filterStepKeys && size < filterStepBytes; more = it.Next() {
		key := it.Key()
		hashes, size = append(hashes, s.hash(key)), size+len(key)+len(it.Value())
	}
	f.bits.AddAll(hashes)
	f.scanned += int64(len(hashes))
	if more {
		f.unscanned = bytes.Clone(it.Key())
	} else {
		f.complete, f.minKeys = true, 0
	}
	return errors.Join(it.Err(), it.Close())
}
