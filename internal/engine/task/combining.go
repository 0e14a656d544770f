// SPDX-License-Identifier: Apache-2.0

package task

import "github.com/millrace/millrace/internal/plan"

// A combiningSink is the task's side of a sink that holds records back to combine them: see [plan.Partials]. The sink
// writes its records later than they were processed, so the task remembers their place in event-time order.
type combiningSink struct {
	order *eventOrder
	bytes int64
	flush func() error
	marks []mark
}

// A mark is the place of a record in event-time order.
type mark struct {
	cause   cause
	instant plan.Instant
}

// Combine implements [plan.Env]. Interceptors and tracing expect to see each record, so they rule combining out.
func (e env) Combine(sink *plan.Node, flush func() error) (*plan.Node, plan.Combining) {
	cfg := &e.t.cfg
	hop := cfg.Sub.Hop(sink.Topic)
	if hop == nil || hop.Combined == nil || cfg.CombineBytes == 0 || cfg.Trace != nil || len(cfg.Interceptors) > 0 {
		return nil, nil
	}
	s := &combiningSink{order: &e.t.order, bytes: cfg.CombineBytes, flush: flush}
	e.t.combining = append(e.t.combining, s)
	return hop.Combined, s
}

// Mark implements [plan.Combining].
func (s *combiningSink) Mark(number int) {
	if number == len(s.marks) {
		s.marks = append(s.marks, mark{})
	}
	m := &s.marks[number]
	m.cause, m.instant = s.order.laterCause(), *s.order.instant
}

// AtMark implements [plan.Combining].
func (s *combiningSink) AtMark(number int, write func() error) error {
	eo := s.order
	cause, instant := eo.cause, *eo.instant
	defer func() { eo.cause, *eo.instant = cause, instant }()
	eo.cause, *eo.instant = s.marks[number].cause, s.marks[number].instant
	return write()
}

// Bytes implements [plan.Combining].
func (s *combiningSink) Bytes() int64 { return s.bytes }
