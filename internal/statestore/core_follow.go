// SPDX-License-Identifier: Apache-2.0

package statestore

import "fmt"

// The restore of a standby never ends. Its fold stays in memory like committed write buffers, and within their limit,
// because a new table for each second of the changelog would keep the backing store compacting. A standby has no
// commits that remove expired rows, so each write to the backing store does that.

// A following is the extra restore state of a standby.
type following struct {
	observed int64 // observed time by which rows expire for good
	sortAt   int64 // size of the fold at which replaced records are dropped
}

const (
	// The fold is sorted whenever it has grown by sortFactor. Few keys then take little memory, and many keys are
	// rarely sorted twice.
	sortFactor = 4
	minSort    = 512 << 10
)

// Follow implements [Core].
func (s *core) Follow(observed int64) {
	if s.fold == nil {
		s.fold = &fold{}
	}
	if s.following == nil {
		s.following = &following{observed: observed, sortAt: minSort}
	}
	s.following.observed = max(s.following.observed, observed)
	s.share.Restoring(false) // nothing waits for the end of this restore
}

// boundFollowed keeps the fold of a standby within limit bytes, and within the store's share for committed buffers.
func (s *core) boundFollowed(limit int64) error {
	f := s.following
	limit = min(limit, s.share.LeastLag(s.opt.ApplyBytes, s.laggingBytes)/2) // the capacity of a fold may double
	size := s.fold.size()
	if size < min(limit, f.sortAt) {
		return nil
	}
	if err := s.thinFollowed(); err != nil {
		return err
	}
	if size < limit || s.fold.size() < limit/2 {
		f.sortAt = max(minSort, sortFactor*s.fold.size())
		return nil
	}
	return s.loadFold()
}

// thinFollowed sorts the fold and drops expired rows. It also drops the tombstones of rows that are later than every
// row in the backing store: a session leaves such a tombstone with each record.
func (s *core) thinFollowed() error {
	if s.clock == nil {
		s.fold.sort()
		return nil
	}
	inBase, err := s.readMarks(nil)
	if err != nil {
		return fmt.Errorf("restore store %s: %w", s.name, err)
	}
	k := s.followedClock()
	s.fold.sortWithout(func(key []byte, removed bool) bool {
		t := k.rows.Time(key)
		return t <= k.floor || removed && t > inBase.reach
	})
	return nil
}

// followedClock returns the clock of a standby, in which no row waits for Release.
func (s *core) followedClock() *clock { return s.clock.at(marks{observed: s.following.observed}) }
