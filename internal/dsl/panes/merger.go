// SPDX-License-Identifier: Apache-2.0

// Package panes computes the results of overlapping windows from panes. A pane is the partial aggregate of a slice of
// the input that several windows share, and panes are numbered consecutively.
//
// A [Merger] reads and merges every pane of a window. A [Cache] keeps blocks of merged panes and some single panes, so
// that the cost of a result is logarithmic in the number of its panes.
package panes

import "github.com/millrace/millrace/opt"

// A Part is a pane, or the merge of consecutive panes.
type Part[A any] struct {
	Value     opt.V[A]
	Start     int64 // of the first pane
	Timestamp int64 // the highest of its panes
}

// A Span is the range of panes in a window, from First to Last inclusive.
type Span struct {
	First, Last int64
	Whole       bool // the last pane is complete: it does not change after this result
}

// A Reader returns the pane with the given number.
type Reader[A any] func(number int64) (Part[A], error)

// A Merger merges parts. It belongs to one goroutine, and can be used again after a panic of Join.
type Merger[A any] struct {
	// Join merges one or more values in order, without modifying them. It may overwrite the slice, but must not retain
	// it.
	Join func([]A) A

	values []A // a stack of the operands of the unfinished sums, the innermost last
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

// A sum is an unfinished merge. Its operands are on the stack Merger.values.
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

// end finishes the innermost sum and returns its result. It calls Join even for a single value, because Join makes the
// copy that may be sent downstream.
func (m *Merger[A]) end(s *sum) Part[A] {
	p, from := Part[A]{Start: s.start, Timestamp: s.timestamp}, len(m.values)-s.values
	if s.values > 0 {
		p.Value = opt.Some(m.Join(m.values[from:]))
	}
	clear(m.values[from:])
	m.values = m.values[:from]
	return p
}
