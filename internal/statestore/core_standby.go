// SPDX-License-Identifier: Apache-2.0

package statestore

import "fmt"

// The restore of a standby never ends. The changelog records that it has collected (see fold) stay in memory like
// committed write buffers, and within their limit, because a new table for each second of the changelog would keep the
// backing store compacting. A standby has no commits that remove expired rows, so each write to the backing store does
// that.

// A standbyState is the extra restore state of a standby.
type standbyState struct {
	observed int64 // rows that have expired at this observed time are deleted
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
	if s.standby == nil {
		s.standby = &standbyState{observed: observed, sortAt: minSort}
	}
	s.standby.observed = max(s.standby.observed, observed)
	s.share.Restoring(false) // nothing waits for the end of this restore
}

// boundStandby keeps the fold of a standby within limit bytes, and within the store's share for committed buffers.
func (s *core) boundStandby(limit int64) error {
	f := s.standby
	limit = min(limit, s.share.LeastLag(s.opt.ApplyBytes, s.laggingBytes)/2) // the capacity of a fold may double
	size := s.fold.size()
	if size < min(limit, f.sortAt) {
		return nil
	}
	if err := s.compactStandby(); err != nil {
		return err
	}
	if size < limit || s.fold.size() < limit/2 {
		f.sortAt = max(minSort, sortFactor*s.fold.size())
		return nil
	}
	return s.loadFold()
}

// compactStandby sorts the fold and drops expired rows. It also drops the tombstones of rows that are later than every
// row in the backing store: a session leaves such a tombstone with each record.
func (s *core) compactStandby() error {
	if s.clock == nil {
		s.fold.sort()
		return nil
	}
	inBase, err := s.readMarks(nil)
	if err != nil {
		return fmt.Errorf("restore store %s: %w", s.name, err)
	}
	k := s.standbyClock()
	s.fold.sortWithout(func(key []byte, removed bool) bool {
		t := k.rows.Time(key)
		return t <= k.floor || removed && t > inBase.reach
	})
	return nil
}

// standbyClock returns the clock of a standby, in which no row waits for Release.
func (s *core) standbyClock() *clock { return s.clock.at(marks{observed: s.standby.observed}) }
