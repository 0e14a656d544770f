// SPDX-License-Identifier: Apache-2.0

package rowdiff

import (
	"bytes"
	"errors"
)

// unmatchedBytes bounds the records of one key and timestamp that wait for a partner with another value. Beyond it, a
// changed record may count as one that is missing and one that is added.
const unmatchedBytes = 8 << 20

// streamRows judges the records of one key and timestamp. Records with equal values arrive together.
type streamRows struct {
	*Join
	visit Visit

	value  *entry         // the first record with the current value
	copies [origins]int64 // of that value

	unmatched [origins][]*Record
	bytes     int
}

func (s *streamRows) add(e *entry) error {
	if s.value != nil && !bytes.Equal(s.value.digest, e.digest) {
		if err := s.endValue(); err != nil {
			return err
		}
	}
	if s.value == nil {
		s.value = e
	}
	s.copies[e.origin]++
	return nil
}

func (s *streamRows) end() error {
	if s.value == nil {
		return nil
	}
	if err := s.endValue(); err != nil {
		return err
	}
	return s.pairUp()
}

// endValue matches the copies of one value.
func (s *streamRows) endValue() error {
	r, n := &s.value.Record, s.copies
	s.value, s.copies = nil, [origins]int64{}
	if r.Timestamp < s.From || r.Timestamp >= s.Until {
		return s.repeat(Outside, n[Deployed])
	}
	var equal, duplicates int64
	for _, pair := range [...][2]Origin{{Deployed, Settled}, {Deployed, Unsettled}, {Deployed, Finishing}, {DeployedLater, Settled}} {
		matches := min(n[pair[0]], n[pair[1]])
		equal, n[pair[0]], n[pair[1]] = equal+matches, n[pair[0]]-matches, n[pair[1]]-matches
	}
	if s.Repeats && equal > 0 {
		duplicates, n[Deployed] = n[Deployed], 0
	}
	for origin, left := range n {
		for range left {
			s.unmatched[origin] = append(s.unmatched[origin], r)
			if s.bytes += len(r.Key) + len(r.Value) + 200; s.bytes < unmatchedBytes {
				continue
			}
			if err := s.pairUp(); err != nil {
				return err
			}
		}
	}
	return errors.Join(s.repeat(Equal, equal), s.repeat(Duplicate, duplicates))
}

// pairUp reports the unmatched records. Two of different versions are one changed record.
func (s *streamRows) pairUp() error {
	left := s.unmatched
	s.unmatched, s.bytes = [origins][]*Record{}, 0
	for _, origin := range [...]Origin{Settled, Unsettled, Finishing} {
		for ; len(left[Deployed]) > 0 && len(left[origin]) > 0; left[Deployed], left[origin] = left[Deployed][1:], left[origin][1:] {
			if err := s.visit(Changed, left[Deployed][0], left[origin][0]); err != nil {
				return err
			}
		}
	}
	for _, r := range left[Deployed] {
		if err := s.visit(Missing, r, nil); err != nil {
			return err
		}
	}
	for _, r := range left[Settled] {
		outcome := Added
		if s.Deleted(r) {
			outcome = Outside
		}
		if err := s.visit(outcome, nil, r); err != nil {
			return err
		}
	}
	return s.repeat(Pending, int64(len(left[Unsettled])))
}

func (s *streamRows) repeat(o Outcome, times int64) error {
	for range times {
		if err := s.visit(o, nil, nil); err != nil {
			return err
		}
	}
	return nil
}
