// SPDX-License-Identifier: Apache-2.0

// Package panes merges the numbered panes of overlapping windows into results. A [Merger] reads each pane of a window. A
// [Cache] keeps blocks of merged panes, so that the cost of a result grows with the logarithm of their number, and single ones.
package panes

import "github.com/millrace/millrace/opt"

// A Part is a pane, or the merge of panes that follow each other.
type Part[A any] struct {
	Value     opt.V[A]
	Start     int64 // of the first pane
	Timestamp int64 // the highest
}

// A Span is the panes of a window, from First to Last.
type Span struct {
	First, Last int64
	Whole       bool // once the result is made, the last pane does not change any more
}

// A Reader returns the pane with a number.
type Reader[A any] func(number int64) (Part[A], error)

// A Merger merges parts. It belongs to one goroutine, and can be used again after a panic of Join.
type Merger[A any] struct {
	// Join merges one or more values in their order. It leaves them as they were. It may overwrite the slice, but not keep it.
	Join func([]A) A

	values []A // of the sums that have begun, the innermost last
}

// Each merges the panes of a window in one call of Join.
func (m *Merger[A]) Each(w Span, read Reader[A]) (Part[A], error) {
	m.values = m.values[:0]
	var s sum
	for number := w.First; number <= w.Last; number++ {
		p, err := read(number)
		if err != nil {
			return p, err
		}
		m.add(&s, &p)
	}
	return m.end(&s), nil
}

// A sum is a merge whose parts are being gathered.
type sum struct {
	parts, values    int
	start, timestamp int64
}

func (m *Merger[A]) add(s *sum, p *Part[A]) {
	if s.parts++; s.parts == 1 {
		s.start = p.Start
	}
	s.timestamp = max(s.timestamp, p.Timestamp)
	if p.Value.OK {
		m.values = append(m.values, p.Value.Value)
		s.values++
	}
}

// end returns the innermost sum. Join gets a single value too, because it makes the copy that may be sent on.
func (m *Merger[A]) end(s *sum) Part[A] {
	p, from := Part[A]{Start: s.start, Timestamp: s.timestamp}, len(m.values)-s.values
	if s.values > 0 {
		p.Value = opt.Some(m.Join(m.values[from:]))
	}
	clear(m.values[from:])
	m.values = m.values[:from]
	return p
}
