// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"errors"

	"github.com/millrace/millrace/internal/statestore/bloom"
)

// A keyFilter tells of most keys that the base lacks them. A base on disk has a filter in each table, and asks them all
// for each new key: an order's id, a record that is no duplicate, a key that a join does not find.
//
// A store makes the filter once many lookups find nothing. It scans the base in short steps, each of which costs about
// as much as the futile lookups since the last. So a start waits for no scan, and nothing is stored. Keys that are written
// are added. Those that are removed or expire stay, until the filter is crowded and is made anew. A base whose first write
// is large gets its filter then, without a scan.
type keyFilter struct {
	bits      *bloom.Filter // nil: there is none
	complete  bool          // bits has all keys of the base
	unscanned []byte        // else it has those below this one
	scanned   int64         // keys so far
	leastKeys int64         // what the base is taken to have, after its own estimate was too low
	rest      int64         // steps until the base is asked for its estimate again, for which it may look at each table
	onTrial   bool          // it was made for a first write, and no step has followed

	lookups, absent int64 // since the last step: those beyond the layers, and those of them that found nothing
}

const (
	filterStepEvery = 256                 // lookups that find nothing
	filterStepKeys  = 8 * filterStepEvery // that a step scans
	filterStepBytes = 256 << 10           // of rows, after which it ends earlier
	filterFromKeys  = 16 << 10            // a smaller base answers fast enough
	filterFromShare = 8                   // a filter is made if one of so many lookups finds nothing
	filterIdle      = 256 << 10           // it is dropped after so many lookups without a step

	filterRoomyBits, filterLeastBits = 64, 6    // per key of a new filter: with room to grow, and at its limit
	filterGrowsAt, filterCrowdedAt   = 0.4, 0.7 // fill at which it is replaced by a larger one, and in any case
)

// lacks reports that the base certainly does not have the key.
func (f *keyFilter) lacks(hash uint64, key []byte) bool {
	return f.bits != nil && f.bits.Lacks(hash) && (f.complete || bytes.Compare(key, f.unscanned) < 0)
}

// drop frees the filter.
func (f *keyFilter) drop() { *f = keyFilter{leastKeys: f.leastKeys, rest: f.rest} }

// countLookup counts a lookup beyond the layers, and works on the filter when it is time.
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

// stepFilter makes a filter or drops one that does not fit, and goes on with the scan.
func (s *stack) stepFilter() {
	f, limit := &s.filter, s.share.Beside(s.opt.CacheBytes)/2
	f.rest, f.onTrial = f.rest-1, false
	if f.bits != nil {
		f.dropUnfit(limit)
	} else if base, ok := s.base.(Counted); ok && f.rest < 0 && f.lookups <= filterFromShare*f.absent {
		f.begin(max(base.About(), f.leastKeys), limit)
	}
	if f.bits != nil && !f.complete && s.scanIntoFilter() != nil {
		f.drop() // a lookup that needs the same part of the base returns the error
	}
}

// filterBefore is called before so many rows are written. It makes a filter for an empty base, if many of the rows were looked
// for. The next write drops it unless it was needed: keys may come in ascending order.
func (s *stack) filterBefore(rows int64) {
	switch f := &s.filter; {
	case f.onTrial && rows >= filterFromKeys:
		f.drop()
	case f.bits == nil && s.top.known && s.top.empty && s.top.passed*filterFromShare >= rows:
		f.begin(rows, s.share.Beside(s.opt.CacheBytes)/2)
		f.complete, f.onTrial = f.bits != nil, f.bits != nil
	}
}

// begin makes an empty filter for so many keys, if they need one and it has room in limit bytes.
func (f *keyFilter) begin(keys, limit int64) {
	f.rest = max(keys, filterFromKeys) / filterStepKeys
	if keys >= filterFromKeys && keys*filterLeastBits/8 <= limit {
		size := keys * filterRoomyBits / 8
		if size > limit/4 { // a step to the limit would not be worth its scan
			size = limit
		}
		f.bits = bloom.New(size)
	}
}

// dropUnfit drops a filter that is crowded, or far above its limit, which falls when more stores are opened.
func (f *keyFilter) dropUnfit(limit int64) {
	fill, size := f.bits.Fill(), f.bits.Bytes()
	crowded := fill > filterCrowdedAt || fill > filterGrowsAt && 3*size <= 2*limit
	if crowded && !f.complete {
		f.leastKeys = 2 * f.scanned
	}
	if crowded || 2*size > 3*limit {
		f.drop()
	}
}

// scanIntoFilter adds the next keys of the base.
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
		f.complete, f.leastKeys = true, 0
	}
	return errors.Join(it.Err(), it.Close())
}
