// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/dsl/rulebook"
	"github.com/millrace/millrace/internal/dsl/timers"
	"github.com/millrace/millrace/internal/statestore"
)

// A move advances the partial matches of a key to a time.
type move struct {
	now    int64
	event  bool   // the current event is matched too
	origin origin // of that event

	due     bool  // some partial matches may have timed out
	soonest int64 // the earliest timeout: with an event, of the new partial matches; without one, of all
}

// overLimit is the drop reason of partial matches.
const overLimit = "partial match over the limit"

// update applies a move to the row of a key, and leaves the results in d.results.
func (d *detection[K, V]) update(key K, c *statestore.Cell[*row[V]], m *move) error {
	r, own := d.rowToChange(c)
	m.due, m.soonest = r.timer != 0 && r.timer <= m.now, timers.Never
	before := r.patterns
	r.patterns, d.results = before[:0], d.results[:0] // each entry is read before it is overwritten
	d.matchers.round++
	for i := range before {
		s := d.matchers.of(before[i].of)
		s.round = d.matchers.round
		if err := d.movePattern(key, r, s, &before[i], own, m); err != nil {
			return err
		}
	}
	clear(before[len(r.patterns):])
	if m.event {
		for _, s := range d.matchers.starting() {
			if err := d.movePattern(key, r, s, &partials[V]{}, own, m); err != nil {
				return err
			}
		}
		r.last, r.origin = m.now, m.origin
	} else {
		r.timer = 0
	}
	if d.rules != nil && m.event {
		if dropped := d.rules.fit(r); dropped > 0 {
			d.env.DropMany(d.node, overLimit, dropped)
		}
	}
	if len(d.results) > 1 {
		slices.SortStableFunc(d.results, func(a, b result[V]) int { return a.names.compare(b.names) })
	}
	return d.put(key, c, r, m.soonest, m.now)
}

// rowToChange returns the row of a cell for modification. It returns a shallow copy if other code may hold the row, or
// if a failure must leave the row unchanged. The second result is false for a copy, which shares memory with the
// original.
func (d *detection[K, V]) rowToChange(c *statestore.Cell[*row[V]]) (r *row[V], own bool) {
	if c.OK && !c.Lent() && d.ends {
		return c.Value, true
	}
	if r = d.free.take(); r == nil {
		r = &row[V]{}
		r.patterns = r.room[:0]
	}
	if was := c.Value; c.OK {
		r.patterns, r.timer, r.last, r.origin = append(r.patterns[:0], was.patterns...), was.timer, was.last, was.origin
	}
	return r, false
}

// movePattern applies a move to the partial matches of one pattern, and appends those that are left to the row.
func (d *detection[K, V]) movePattern(key K, r *row[V], s *matcher[V], was *partials[V], own bool, m *move) error {
	switch err := d.runMatcher(key, s, was, own, m); {
	case err != nil && s.tally != nil:
		s.tally.Fail(err.Error())
	case err != nil:
		return err
	case s.isNothing():
		s.recycle(s.partials)
	default:
		r.patterns = append(r.patterns, s.partials)
	}
	s.partials = partials[V]{}
	return nil
}

// runMatcher applies a move to the partial matches of one pattern, and leaves the result in s.
func (d *detection[K, V]) runMatcher(key K, s *matcher[V], was *partials[V], own bool, m *move) error {
	if !m.event || m.due && s.expires(was, m.now) {
		if err := s.expire(was, m.now); err != nil {
			return err
		}
		d.done(key, s, was, own)
		if !m.event {
			m.soonest = min(m.soonest, s.expiry(m.now))
			return nil
		}
		left := s.partials
		was, own = &left, true
	}
	if err := s.take(was, m.now); err != nil {
		return err
	}
	if s.dropped > 0 && d.limit == 0 && s.tally == nil {
		return fmt.Errorf("pattern %q, event at %d ms: %w", s.pattern, m.now, ErrTooManyMatches)
	}
	d.done(key, s, was, own)
	m.soonest = min(m.soonest, s.soonest)
	return nil
}

// done collects the results of a matcher's last call. If the last argument is true, nothing else refers to the input of
// that call, so done recycles it.
func (d *detection[K, V]) done(key K, s *matcher[V], was *partials[V], own bool) {
	d.results = append(d.results, s.results...)
	if s.dropped > 0 {
		d.env.DropMany(d.node, overLimit, s.dropped)
	}
	if s.tally != nil && len(s.results)+s.dropped > 0 {
		d.count(key, s)
	}
	if own {
		s.recycle(*was)
	}
}

// count adds the outcome of a matcher's last call to the tally of its rule.
func (d *detection[K, V]) count(key K, s *matcher[V]) {
	if s.dropped > 0 {
		s.tally.Drop(s.dropped)
	}
	for _, r := range s.results {
		if !r.expired {
			d.key, _ = d.keys.Append(d.key[:0], key) // the store has encoded it before
			s.tally.Match(rulebook.Match{Key: d.key, Version: s.version, Time: r.time})
		}
	}
}

// put stores the row of a key in its cell, with a timer no later than the first timeout of its partial matches.
func (d *detection[K, V]) put(key K, c *statestore.Cell[*row[V]], r *row[V], soonest, now int64) error {
	if len(r.patterns) == 0 {
		*r = row[V]{patterns: r.patterns}
		d.free.give(r)
		if !c.OK {
			return nil
		}
		d.store.Unset(c, now)
		return d.present.remove(key)
	}
	if !c.OK {
		if err := d.present.add(key); err != nil {
			return err
		}
	}
	early := soonest != timers.Never && (r.timer == 0 || soonest < r.timer)
	if early {
		r.timer = soonest
	}
	d.store.Set(c, r, now)
	if early {
		d.timers.Add(soonest, 0, key)
		d.clock.Before(d.wakeAt(soonest))
	}
	return nil
}
