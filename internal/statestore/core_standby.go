// SPDX-License-Identifier: Apache-2.0

package statestore

import "fmt"

// A standby is a store whose restore never ends. It collects changelog records in a [fold], which keeps the last record
// of each key. The fold stays in memory until it reaches the limit for committed write buffers. Writing it every second
// would create a new table file each time, and keep the backing store compacting.
//
// An active store removes expired rows after its commits. A standby has no commits, so it removes them whenever it
// writes to the backing store.

// A standbyState is the extra restore state of a standby.
type standbyState struct {
	observed int64 // rows that have expired at this observed time are deleted
	sortAt   int64 // size of the fold at which replaced records are dropped
}

const (
	// The fold is sorted whenever it has grown by sortFactor. Sorting drops replaced records, so a store with few keys
	// takes little memory. The factor is large so that a store with many keys rarely sorts a record twice.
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
	s.share.Restoring(false) // this restore never ends, so other stores must not wait for it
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

// compactStandby sorts the fold and drops expired rows. It also drops the tombstones of rows that are newer than all
// rows in the backing store, since they delete nothing there. A growing session makes one such tombstone per record.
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

// standbyClock returns the [clock] that decides which rows of a standby have expired. Unlike in an active store, rows
// expire even if the operator has not emitted them yet.
func (s *core) standbyClock() *clock { return s.clock.at(marks{observed: s.standby.observed}) }
