// SPDX-License-Identifier: Apache-2.0

package rulebook

import (
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/statestore"
)

// A State says in one word what a rule does.
type State string

// The states of a rule.
const (
	Active    State = "active"    // a version holds
	Scheduled State = "scheduled" // none holds, and one will
	Off       State = "off"       // the rule was ended
	Rejected  State = "rejected"  // all its records were rejected
)

// A Status describes a rule on one instance.
type Status struct {
	Name  string   `json:"name"`
	State State    `json:"state"`
	Holds *Version `json:"holds,omitzero"` // the version at the given time
	Entry
	Counts
}

// List returns the status of all rules at a time, in order of name.
func (b *Book) List(now int64) (all []Status, err error) {
	err = b.entries(func(name string, e Entry) {
		all = append(all, Status{Name: name, State: Rejected, Entry: e})
	})
	for i := range all {
		if s := &all[i]; s.Latest != nil {
			err = errors.Join(err, b.complete(s, now))
		}
	}
	return all, err
}

func (b *Book) complete(s *Status, now int64) error {
	holds, next, err := b.around(s.Name, now)
	switch s.Holds, s.Counts = holds, b.Tally(s.Name).read(); {
	case holds != nil && holds.Pattern != "":
		s.State = Active
	case next != nil && next.Pattern != "":
		s.State = Scheduled
	default:
		s.State = Off
	}
	return err
}

// History returns the last n versions of a rule that have held or will hold, the latest first.
func (b *Book) History(name string, n int) (all []Version, err error) {
	err = b.scan(holdsKey(name, 0), holdsKey(name, math.MaxInt64), statestore.Backward, func(_ string, v Version) bool {
		all = append(all, v)
		return len(all) < n
	})
	return all, err
}

// Counts is what a rule has done on one instance since that started. Work that is repeated after a failure counts
// twice.
type Counts struct {
	Matches     int64   `json:"matches"`
	Dropped     int64   `json:"dropped"`              // partial matches over a limit
	Failures    int64   `json:"failures"`             // of conditions and skip strategies
	LastFailure string  `json:"lastFailure,omitzero"` // the message
	MissedUntil int64   `json:"missedUntil,omitzero"` // a version has arrived too late for the events up to this time
	Recent      []Match `json:"recent,omitempty"`     // the last matches, the latest first
}

// A Match is a match of a rule.
type Match struct {
	Key     []byte `json:"key"` // as the detection's store encodes it
	Version int64  `json:"version"`
	Time    int64  `json:"time"`
}

// recentMatches is the number of matches that a tally keeps.
const recentMatches = 10

// A Tally collects the [Counts] of a rule from all tasks.
type Tally struct {
	mu     sync.Mutex
	counts Counts
	recent [recentMatches]Match // a ring, indexed by the count of matches
}

// Tally returns the tally of a rule.
func (b *Book) Tally(name string) *Tally {
	t, ok := b.tallies.Load(name)
	if !ok {
		t, _ = b.tallies.LoadOrStore(name, &Tally{})
	}
	return t.(*Tally)
}

// Match counts a match. It copies the key.
func (t *Tally) Match(m Match) {
	t.mu.Lock()
	defer t.mu.Unlock()
	slot := &t.recent[t.counts.Matches%recentMatches]
	*slot = Match{append(slot.Key[:0], m.Key...), m.Version, m.Time}
	t.counts.Matches++
}

// Drop counts partial matches that were dropped.
func (t *Tally) Drop(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts.Dropped += int64(n)
}

// Fail counts a failure.
func (t *Tally) Fail(message string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts.Failures++
	t.counts.LastFailure = printable(message, maxValueBytes)
}

func (t *Tally) late(until int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts.MissedUntil = max(t.counts.MissedUntil, until)
}

func (t *Tally) read() Counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.counts
	for i := range min(c.Matches, recentMatches) {
		m := t.recent[(c.Matches-1-i)%recentMatches]
		m.Key = slices.Clone(m.Key)
		c.Recent = append(c.Recent, m)
	}
	return c
}
