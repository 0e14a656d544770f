// SPDX-License-Identifier: Apache-2.0

package table

import (
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// A slidingAggregation is an aggregation over sliding windows in one task. A record updates the existing windows that
// contain it, and creates at most three:
//   - its first window, which ends with the record, as a copy of the last window before it;
//   - the window that starts just after the previous record, if that was empty so far;
//   - the window that starts just after the record, unless it is empty, as a copy of the last window before it.
//
// The first window never starts before the epoch. If it has closed, a stand-in replaces it: see sliding_hidden.go.
// Updates are emitted in the order of KStreamSlidingWindowAggregate of Kafka Streams (KIP-450).
type slidingAggregation[K, A any] struct {
	*timeAggregation[K, A]
	nullValue func(any) bool // nil if the value type has no null
	hidden    hiddenRows[K, A]

	// The other fields are about the current record. Each row has the timestamp of its last record.
	first   int64                    // the start of its first window
	open    int64                    // the windows from this start on have not closed
	base    opt.V[statestore.Row[A]] // the last window or stand-in that starts at first or before
	later   []statestore.Row[A]      // the windows after first, in order
	skipped opt.V[startRange]        // windows that are left out of later: see sliding_slices.go
	found   []statestore.Row[A]      // the memory of later
	// latest is the window that the record has set last. A window that starts just after the previous record and ends
	// with the current one is created twice, and the second change needs the first result as its old value.
	latest opt.V[statestore.Row[A]]
}

// neededBySliding returns how long after its start a window's row may be read to create another window, in ms. A record
// may be size + grace older than the newest record, and it creates windows from windows that started up to size + 1
// before it.
func neededBySliding(spec windowspec.Time) int64 { return 2*spec.LengthMs() + spec.GraceMs() }

func (s *slidingAggregation[K, A]) process(r *flow.Record) error {
	s.here.Enter()
	switch {
	case s.nullKey != nil && s.nullKey(*r.Key.(*K)):
		s.env.Drop(s.node, "null key")
		return nil
	case s.nullValue != nil && s.nullValue(r.Value):
		s.env.Drop(s.node, "null value")
		return nil
	}
	closed := s.observe(s.watermark.With(r.Timestamp))
	if s.open = s.rescaled.upTo(r.Key.(*K), closed) - s.size; r.Timestamp < s.open {
		s.traceLate(r.Timestamp, true)
		if s.late != nil {
			return s.late(*r)
		}
		s.countIfLate(r)
		return nil
	}
	if err := s.find(*r.Key.(*K), r.Timestamp); err != nil {
		return err
	}
	s.countIfLate(r)
	if err := s.slide(r); err != nil || s.emit != window.OnClose {
		return err
	}
	return s.emitClosed(r.Headers, closed, true)
}

// countIfLate counts r once, however many windows it misses.
func (s *slidingAggregation[K, A]) countIfLate(r *flow.Record) {
	if by := s.open - max(r.Timestamp-s.size, 0); by > 0 {
		if r.Timestamp >= s.open {
			s.traceLate(s.open-1, false)
		}
		s.env.DropLate(s.node, by)
	}
}

// traceLate reports to a trace the start of the last window that a record has missed.
func (s *slidingAggregation[K, A]) traceLate(start int64, all bool) {
	if s.here.Tracing() {
		explainLate(s.here, windowsMissed(false, all), s.late != nil, plan.Missed{Start: start, End: start + s.size, ClosesAt: start + s.size + s.grace + 1, Watermark: *s.observed})
	}
}

// find collects the windows of key that a record at t may update or copy.
func (s *slidingAggregation[K, A]) find(key K, t int64) (err error) {
	s.latest.OK, s.skipped.OK = false, false
	if s.base, err = s.hidden.load(key, max(0, t-2*s.size), t); err != nil {
		return err
	}
	if s.base.OK { // a rescale or a longer grace period may have opened windows again that a record has missed
		s.open = max(s.open, s.base.Value.Start+1)
	}
	s.first = max(t-s.size, 0, s.open-1)
	if s.sliced {
		return s.findSliced(key, t)
	}
	s.found, err = s.store.AppendRows(s.found[:0], key, max(0, s.first-s.size), t+1)
	s.found = s.hidden.withDeleted(s.found)
	s.splitFound()
	return err
}

// splitFound sets s.base and s.later from s.found.
func (s *slidingAggregation[K, A]) splitFound() {
	n := 0
	for n < len(s.found) && s.found[n].Start <= s.first {
		n++
	}
	if s.later = s.found[n:]; n > 0 && (!s.base.OK || s.base.Value.Start < s.found[n-1].Start) {
		s.base = opt.Some(s.found[n-1])
	}
}

// slide adds r to the existing windows that contain it, and creates the windows that r needs.
func (s *slidingAggregation[K, A]) slide(r *flow.Record) error {
	inside, last := s.later, s.base
	for len(inside) > 0 && inside[len(inside)-1].Start > r.Timestamp {
		inside = inside[:len(inside)-1]
	}
	if len(inside) > 0 {
		last = opt.Some(inside[len(inside)-1])
	}
	if last.OK = last.OK && last.Value.Timestamp > r.Timestamp; s.resultOf(last).OK {
		last.Value.Value = s.updater.detached(last.Value.Value) // before r is added
	}
	if err := s.updateAll(r, inside); err != nil {
		return err
	}
	first, previous, next := s.updateFirst, s.afterPrevious, func(r *flow.Record) error { return s.afterRecord(r, last) }
	switch {
	case r.Timestamp < s.size:
		return inTurn(r, next, previous, first)
	case s.base.OK && s.base.Value.Start == s.first:
		return inTurn(r, first, previous, next)
	}
	return inTurn(r, previous, first, next)
}

func inTurn(r *flow.Record, steps ...func(*flow.Record) error) error {
	for _, step := range steps {
		if err := step(r); err != nil {
			return err
		}
	}
	return nil
}

// updateAll adds r to the given windows and to the skipped ones.
func (s *slidingAggregation[K, A]) updateAll(r *flow.Record, windows []statestore.Row[A]) error {
	for i := range windows {
		if r.Timestamp >= s.size {
			i = len(windows) - 1 - i
		}
		if err := s.put(r, windows[i].Start, opt.Some(windows[i])); err != nil {
			return err
		}
	}
	return s.putSkipped(r)
}

// updateFirst adds r to its first window, which it creates if necessary.
func (s *slidingAggregation[K, A]) updateFirst(r *flow.Record) error {
	from := s.base
	if from.Value.Timestamp < s.first { // all its records are before the window
		from = opt.None[statestore.Row[A]]()
	}
	if s.first < s.open {
		now := s.updater.apply(s.updater.untyped.Next, s.resultOf(from), r.Value)
		return s.hidden.put(*r.Key.(*K), s.first, now, max(r.Timestamp, from.Value.Timestamp))
	}
	return s.put(r, s.first, from)
}

// emptyBefore returns the start of the window just after the record before t, if t is in it and it may be empty so far.
func (s *slidingAggregation[K, A]) emptyBefore(t int64) (start int64, ok bool) {
	start = s.base.Value.Timestamp + 1
	return start, s.base.OK && start <= t && start >= max(s.first, s.open)
}

// afterPrevious creates the window that starts just after the previous record, if r is its first record.
func (s *slidingAggregation[K, A]) afterPrevious(r *flow.Record) error {
	if start, ok := s.emptyBefore(r.Timestamp); ok && !s.exists(start) {
		return s.put(r, start, opt.None[statestore.Row[A]]())
	}
	return nil
}

// afterRecord creates the window that starts just after r, unless it exists, as a copy of from.
func (s *slidingAggregation[K, A]) afterRecord(r *flow.Record, from opt.V[statestore.Row[A]]) error {
	if !from.OK || s.exists(r.Timestamp+1) {
		return nil
	}
	result := s.resultOf(from)
	if !result.OK {
		return s.hidden.put(*r.Key.(*K), r.Timestamp+1, result, from.Value.Timestamp)
	}
	return s.set(r, r.Timestamp+1, opt.None[A](), result, from.Value.Timestamp)
}

// resultOf returns the result of a window, if there is a window and it has one.
func (s *slidingAggregation[K, A]) resultOf(w opt.V[statestore.Row[A]]) opt.V[A] {
	return opt.V[A]{Value: w.Value.Value, OK: w.OK && !s.hidden.isDeleted(w.Value.Start)}
}

// exists reports whether a window that starts after s.base existed before the current record.
func (s *slidingAggregation[K, A]) exists(start int64) bool {
	if s.skipped.OK && s.skipped.Value.first <= start && start <= s.skipped.Value.last {
		return true // slide asks for no other window there than the one that findSliced has checked
	}
	return slices.ContainsFunc(s.later, func(w statestore.Row[A]) bool { return w.Start == start })
}

// put adds r to the result of from and stores that as the window at start.
func (s *slidingAggregation[K, A]) put(r *flow.Record, start int64, from opt.V[statestore.Row[A]]) error {
	was, old := s.resultOf(from), opt.None[A]()
	update := s.updater.untyped.Next
	if was.OK && from.Value.Start == start {
		old = was
		if s.updater.untyped.Change != nil {
			c, err := s.store.Cell(*r.Key.(*K), start)
			if err != nil {
				return err
			}
			update = s.updater.ofCell(c, &was)
		}
	}
	return s.set(r, start, old, s.updater.apply(update, was, r.Value), max(r.Timestamp, from.Value.Timestamp))
}

// set stores a result, and emits it if updates are forwarded.
func (s *slidingAggregation[K, A]) set(r *flow.Record, start int64, old, now opt.V[A], ts int64) error {
	if s.emit == window.OnClose && !old.OK {
		s.store.Observe(start)
		if err := s.store.Await(*r.Key.(*K), start); err != nil {
			return err
		}
	}
	if err := s.write(*r.Key.(*K), start, now, ts); err != nil || s.updated == nil {
		return err
	}
	if s.latest.OK && s.latest.Value.Start == start {
		old = opt.Some(s.latest.Value.Value)
	}
	s.latest = opt.V[statestore.Row[A]]{Value: statestore.Row[A]{Start: start, Value: now.Value, Timestamp: ts}, OK: now.OK}
	return s.updated(processor.Record[window.Key[K], flow.Change[A]]{
		Key: s.key(*r.Key.(*K), start), Value: flow.Change[A]{Old: old, New: now}, Timestamp: ts, Headers: r.Headers,
	})
}

// write stores the result of a window in the table, or the window in the hidden rows if it has no result.
func (s *slidingAggregation[K, A]) write(key K, start int64, result opt.V[A], ts int64) (err error) {
	if s.hidden.deletes(result) {
		if _, err = s.store.Delete(key, start, ts); err != nil {
			return err
		}
		return s.hidden.put(key, start, result, ts)
	}
	if _, err = s.store.Put(key, start, result.Value, ts); err == nil && s.hidden.isDeleted(start) {
		_, err = s.hidden.store.Delete(key, start, ts)
	}
	return err
}
