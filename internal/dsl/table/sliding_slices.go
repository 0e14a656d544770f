// SPDX-License-Identifier: Apache-2.0

package table

import (
	"cmp"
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

// findSliced is find for a store of slices, and for a record at t. It omits the windows of s.skipped. The windows from
// the start open on have not closed.
func (s *slidingAggregation[K, A]) findSliced(key K, t, open int64) (err error) {
	var few bool
	if s.found, few, err = s.store.AppendFewRows(s.found[:0], key, max(0, t-2*s.size), t+s.size, fewWindows); few || err != nil {
		return err
	}
	if t < s.size {
		return s.findAll(key, t)
	}
	last, err := s.findEnds(key, t)
	if err != nil || !last.OK {
		return err
	}
	if before, ok := s.before(t); ok && before+1 >= max(t-s.size, open) && before < last.Value.Timestamp {
		// If the window after the previous record is missing, it will start empty, so no slice may count for it.
		if exists, err := s.isStored(key, before+1); err != nil {
			return err
		} else if !exists {
			if err := s.store.Flatten(key, before+1); err != nil {
				return err
			}
			return s.findAll(key, t)
		}
	}
	return s.findBetween(key, startRange{max(t-s.size+1, open), last.Value.Start - 1}, minOverlapToSlice)
}

func (s *slidingAggregation[K, A]) isStored(key K, start int64) (exists bool, _ error) {
	err := s.store.Walk(key, start, start, statestore.Forward, func(_ statestore.Row[A], own bool) bool {
		exists = own // the own row comes first
		return false
	})
	return exists, err
}

// findAll is findSliced without skipping.
func (s *slidingAggregation[K, A]) findAll(key K, t int64) error {
	last, err := s.findEnds(key, t)
	if err != nil || !last.OK {
		return err
	}
	return s.findBetween(key, startRange{t - s.size + 1, last.Value.Start - 1}, 0)
}

// findEnds finds up to four windows: the last that ends before t, the one that ends at t, the last that contains t, and
// the one just after t. It returns the last that contains t.
func (s *slidingAggregation[K, A]) findEnds(key K, t int64) (last opt.V[statestore.Row[A]], err error) {
	s.found = s.found[:0]
	for _, of := range [...]startRange{{t - s.size + 1, t + 1}, {max(0, t-2*s.size), t - s.size}} {
		if err := s.store.Walk(key, of.first, of.last, statestore.Backward, func(w statestore.Row[A], own bool) bool {
			if own {
				s.found = append(s.found, w)
			}
			return !own || w.Start == of.last
		}); err != nil {
			return last, err
		}
	}
	slices.Reverse(s.found)
	for i := 0; i < len(s.found) && s.found[i].Start <= t; i++ {
		w := &s.found[i]
		if w.Timestamp, err = s.store.TimestampOf(key, *w); err != nil {
			return last, err
		}
		last = opt.V[statestore.Row[A]]{Value: *w, OK: w.Start+s.size >= t}
	}
	return last, nil
}

// findBetween adds the windows of a range to s.found. If limit is positive and they are that many, it skips them.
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
	slices.SortFunc(s.found, func(a, b statestore.Row[A]) int { return cmp.Compare(a.Start, b.Start) })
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
