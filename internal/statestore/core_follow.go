// SPDX-License-Identifier: Apache-2.0

package statestore

import "fmt"

// The restore of a standby has no end. Its fold waits for the base as committed layers do, within their memory: a table for each
// second of the changelog would keep the base compacting. No commit removes its expired rows, so each write to the base does.

// A following is the part of a fold that only a standby has.
type following struct {
	observed int64 // by this time rows have expired for good
	sortAt   int64 // size of the fold at which replaced records are dropped
}

const (
	// The fold is sorted when it has grown by sortFactor, so few keys take little memory, and many keys are seldom sorted twice.
	sortFactor = 4
	leastSort  = 512 << 10
)

// Follow implements [Core].
func (s *core) Follow(observed int64) {
	if s.fold == nil {
		s.fold = &fold{}
	}
	if s.following == nil {
		s.following = &following{observed: observed, sortAt: leastSort}
	}
	s.following.observed = max(s.following.observed, observed)
	s.share.Restoring(false) // nobody waits for its end
}

// boundFollowed keeps the fold of a follower within limit bytes, and within the store's share of committed layers.
func (s *core) boundFollowed(limit int64) error {
	f := s.following
	limit = min(limit, s.share.LeastLag(s.opt.ApplyBytes, s.laggingBytes)/2) // a fold has room to double
	size := s.fold.size()
	if size < min(limit, f.sortAt) {
		return nil
	}
	if err := s.thinFollowed(); err != nil {
		return err
	}
	if size < limit || s.fold.size() < limit/2 {
		f.sortAt = max(leastSort, sortFactor*s.fold.size())
		return nil
	}
	return s.loadFold()
}

// thinFollowed sorts the fold, and drops the rows that have expired. It also drops the tombstones of rows that are later
// than all in the base: a session leaves one with each record.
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

// followedClock returns a clock by which no row waits for Release.
func (s *core) followedClock() *clock { return s.clock.at(marks{observed: s.following.observed}) }
