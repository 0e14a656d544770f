// SPDX-License-Identifier: Apache-2.0

package table

import (
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
)

// With slices, a record creates the same sliding windows from the same neighbours as without. That takes only the
// windows at both ends of those that contain the record. If there are many in between, one slice stands in for their
// updates. The rules for these slices are in statestore/window_slices_sliding.go.

// fewWindows is about the number of windows that a record finds if minOverlapToSlice of them contain it.
const fewWindows = 3 * minOverlapToSlice

// A startRange is the windows that start from first to last.
type startRange struct{ first, last int64 }

// findSliced is find for a store of slices. It omits the windows of s.skipped.
func (s *slidingAggregation[K, A]) findSliced(key K, t int64) (err error) {
	var few bool
	if s.found, few, err = s.store.AppendFewRows(s.found[:0], key, max(0, s.first-s.size), t+s.size, fewWindows); err == nil && !few {
		err = s.findEnds(key, t)
	}
	if s.splitFound(); few || err != nil || len(s.later) == 0 || s.later[0].Start > t {
		return err
	}
	between, limit := startRange{s.first + 1, s.later[0].Start - 1}, minOverlapToSlice
	if start, ok := s.emptyBefore(t); ok && start <= between.last {
		if exists, err := s.isStored(key, start); err != nil {
			return err
		} else if !exists {
			limit = 0 // the record goes into the row of that window, so no slice of it may count there too
		}
	}
	return s.findBetween(key, between, limit)
}

func (s *slidingAggregation[K, A]) isStored(key K, start int64) (exists bool, _ error) {
	err := s.store.Walk(key, start, start, statestore.Forward, func(_ statestore.Row[A], own bool) bool {
		exists = own // the own row comes first
		return false
	})
	return exists, err
}

// findEnds finds up to three windows: the last one up to s.first, the last one after it that contains t, and the one
// just after t.
func (s *slidingAggregation[K, A]) findEnds(key K, t int64) (err error) {
	for _, of := range [...]startRange{{s.first + 1, t + 1}, {max(0, s.first-s.size), s.first}} {
		if err := s.store.Walk(key, of.first, of.last, statestore.Backward, func(w statestore.Row[A], own bool) bool {
			if own {
				s.found = append(s.found, w)
			}
			return !own || w.Start > t
		}); err != nil {
			return err
		}
	}
	slices.Reverse(s.found)
	for i := 0; err == nil && i < len(s.found) && s.found[i].Start <= t; i++ {
		s.found[i].Timestamp, err = s.store.TimestampOf(key, s.found[i])
	}
	return err
}

// findBetween adds the windows of a range to s.later. If limit is positive and they are that many, it skips them.
func (s *slidingAggregation[K, A]) findBetween(key K, of startRange, limit int) error {
	ends := len(s.found)
	err := s.store.Walk(key, of.first, of.last, statestore.Forward, func(w statestore.Row[A], own bool) bool {
		if own {
			s.found = append(s.found, w)
		}
		return limit == 0 || len(s.found) < ends+limit
	})
	if limit > 0 && len(s.found) == ends+limit {
		s.found, s.skipped = s.found[:ends], opt.Some(startRange{s.found[ends].Start, of.last})
	}
	slices.SortFunc(s.found, byStart)
	s.splitFound()
	return err
}

// putSkipped adds r to the windows that findSliced has omitted.
func (s *slidingAggregation[K, A]) putSkipped(r *flow.Record) error {
	if !s.skipped.OK {
		return nil
	}
	alone := s.updater.apply(s.updater.untyped.Next, opt.None[A](), r.Value)
	return s.store.AddToSlice(*r.Key.(*K), s.skipped.Value.first, s.skipped.Value.last, alone.Value, r.Timestamp)
}
