// SPDX-License-Identifier: Apache-2.0

package table

import (
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// A slidingAggregation is an aggregation over sliding windows in one task. It follows KStreamSlidingWindowAggregate of
// Kafka Streams (KIP-450). A record updates the existing windows that contain it, and creates at most three:
//   - the window that ends with the record;
//   - the window that starts just after the record, if it is not empty;
//   - the window that starts just after the previous record.
//
// Windows that would start before the epoch are replaced by the window that starts at the epoch.
type slidingAggregation[K, A any] struct {
	*timeAggregation[K, A]
	nullValue func(any) bool      // nil if the value type has no null
	found     []statestore.Row[A] // existing windows, each with the timestamp of its last record
	skipped   opt.V[startRange]   // existing windows that contain the record and are not in found: see sliding_slices.go
	// latest is the window that the current record has set last. A window that starts just after the previous record
	// and ends with the current one is created twice, and the second change needs the first result as its old value.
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
	missesAll := r.Timestamp+s.length <= closed
	if missesAll && s.late != nil {
		return s.late(*r)
	}
	if firstEnd := max(r.Timestamp, s.size); firstEnd < closed { // the record counts once, however many windows it misses
		s.env.DropLate(s.node, closed-firstEnd)
	}
	if missesAll {
		return nil
	}
	if err := s.slide(r, closed); err != nil {
		return err
	}
	if err := s.putSkipped(r); err != nil {
		return err
	}
	if s.emit != window.OnClose {
		return nil
	}
	return s.emitClosed(r.Headers, closed, true)
}

// slide adds r to the existing windows that contain it, the latest first, and creates the windows that r needs.
func (s *slidingAggregation[K, A]) slide(r *flow.Record, closed int64) error {
	if err := s.find(*r.Key.(*K), r.Timestamp, closed); err != nil {
		return err
	}
	if r.Timestamp < s.size {
		return s.early(r, closed)
	}
	var right, left opt.V[statestore.Row[A]]
	for _, w := range slices.Backward(s.found) {
		switch end := w.Start + s.size; {
		case w.Start > r.Timestamp:
		case end >= r.Timestamp:
			if end > r.Timestamp && !right.OK {
				right = s.laterThan(r, w)
			}
			if err := s.put(r, w.Start, opt.Some(w), closed); err != nil {
				return err
			}
		case !left.OK:
			left = opt.Some(w)
		}
	}
	before, ok := s.before(r.Timestamp)
	if ok && before+1+s.size >= r.Timestamp {
		if err := s.begin(r, before+1, opt.None[statestore.Row[A]](), closed); err != nil {
			return err
		}
	}
	if !ok || before < r.Timestamp-s.size {
		left = opt.None[statestore.Row[A]]() // its last record is before the window that ends with r
	}
	if err := s.begin(r, r.Timestamp-s.size, left, closed); err != nil {
		return err
	}
	return s.after(r, right)
}

// early is slide for a record so close to the epoch that the window starting at the epoch replaces the one ending with
// the record.
func (s *slidingAggregation[K, A]) early(r *flow.Record, closed int64) error {
	var right, first opt.V[statestore.Row[A]]
	for _, w := range s.found {
		switch {
		case w.Start == 0:
			first = opt.Some(w)
		case w.Start <= r.Timestamp:
			right = s.laterThan(r, w)
			if err := s.put(r, w.Start, opt.Some(w), closed); err != nil {
				return err
			}
		}
	}
	if !right.OK && first.OK {
		right = s.laterThan(r, first.Value)
	}
	if err := s.after(r, right); err != nil {
		return err
	}
	if first.OK && first.Value.Timestamp < r.Timestamp {
		if err := s.begin(r, first.Value.Timestamp+1, opt.None[statestore.Row[A]](), closed); err != nil {
			return err
		}
	}
	return s.put(r, 0, first, closed)
}

// find collects the windows of key that a record at t may update or copy, in order.
func (s *slidingAggregation[K, A]) find(key K, t, closed int64) (err error) {
	s.latest.OK, s.skipped.OK = false, false
	if s.sliced {
		return s.findSliced(key, t, closed-s.size)
	}
	s.found, err = s.store.AppendRows(s.found[:0], key, max(0, t-2*s.size), t+1)
	return err
}

// before returns the time of the last record before t. As in Kafka Streams, it comes from the latest found window that
// ended before t, or else from the window that ends at t.
func (s *slidingAggregation[K, A]) before(t int64) (last int64, ok bool) {
	for _, w := range slices.Backward(s.found) {
		switch end := w.Start + s.size; {
		case end < t:
			return w.Timestamp, true
		case end == t && w.Timestamp < t:
			last, ok = w.Timestamp, true
		}
	}
	return last, ok
}

func (s *slidingAggregation[K, A]) exists(start int64) bool {
	if s.skipped.OK && s.skipped.Value.first <= start && start <= s.skipped.Value.last {
		return true // slide asks for no other window there than the one that findSliced has checked
	}
	return slices.ContainsFunc(s.found, func(w statestore.Row[A]) bool { return w.Start == start })
}

// begin creates the window at start from the result of from and r, unless the window exists.
func (s *slidingAggregation[K, A]) begin(r *flow.Record, start int64, from opt.V[statestore.Row[A]], closed int64) error {
	if s.exists(start) {
		return nil
	}
	return s.put(r, start, from, closed)
}

// laterThan returns w as the argument for after, before r updates it. If w has records later than r, a new window may
// start with its result, so the result is detached.
func (s *slidingAggregation[K, A]) laterThan(r *flow.Record, w statestore.Row[A]) opt.V[statestore.Row[A]] {
	if w.Timestamp > r.Timestamp {
		w.Value = s.updater.detached(w.Value)
	}
	return opt.Some(w)
}

// after creates the window that starts just after r from the result of of, all of whose records are later than r. It
// does nothing if the window exists or would be empty.
func (s *slidingAggregation[K, A]) after(r *flow.Record, of opt.V[statestore.Row[A]]) error {
	start := r.Timestamp + 1
	if !of.OK || of.Value.Timestamp <= r.Timestamp || s.exists(start) {
		return nil
	}
	return s.set(r, start, opt.None[A](), opt.Some(of.Value.Value), of.Value.Timestamp)
}

// put adds r to the result of from and stores that as the window at start, unless the window has closed.
func (s *slidingAggregation[K, A]) put(r *flow.Record, start int64, from opt.V[statestore.Row[A]], closed int64) error {
	if start+s.length <= closed {
		return nil
	}
	was, old, ts := opt.V[A]{Value: from.Value.Value, OK: from.OK}, opt.None[A](), r.Timestamp
	update := s.updater.untyped.Next
	if from.OK && from.Value.Start == start {
		old, ts = was, max(ts, from.Value.Timestamp)
		if s.updater.untyped.Change != nil {
			c, err := s.store.Cell(*r.Key.(*K), start)
			if err != nil {
				return err
			}
			update = s.updater.ofCell(c, &was)
		}
	}
	return s.set(r, start, old, s.updater.apply(update, was, r.Value), ts)
}

// set stores a result, and emits it if updates are forwarded.
func (s *slidingAggregation[K, A]) set(r *flow.Record, start int64, old, now opt.V[A], ts int64) error {
	s.store.Observe(start)
	var err error
	if s.emit == window.OnClose && !old.OK {
		if err = s.store.Await(*r.Key.(*K), start); err != nil {
			return err
		}
	}
	if now.OK {
		_, err = s.store.Put(*r.Key.(*K), start, now.Value, ts)
	} else {
		_, err = s.store.Delete(*r.Key.(*K), start, ts)
	}
	if err != nil || s.updated == nil {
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
