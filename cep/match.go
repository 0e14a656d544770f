// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"
)

// A Match holds the matched events, by the names of their stages. Conditions receive the partial match so far.
type Match[T any] struct {
	names *names
	last  *node[T]
}

// names holds the name of a pattern and the names of its stages.
type names struct {
	pattern string
	stages  []string

	position       int   // of a fixed pattern among those of its detection
	version, since int64 // of a rule
}

// compare orders the patterns of a detection. The results of one event are emitted in this order.
func (n *names) compare(other *names) int {
	if n.position != other.position {
		return n.position - other.position
	}
	return cmp.Or(strings.Compare(n.pattern, other.pattern), cmp.Compare(n.version, other.version))
}

// Pattern returns the name of the pattern: its key in [Patterns], the name that was passed to [Detect], or the name of
// a rule of [DetectFrom].
func (m Match[T]) Pattern() string { return m.names.pattern }

// Version returns the version of the rule that has matched, or 0 for a fixed pattern.
func (m Match[T]) Version() int64 { return m.names.version }

// Since returns the time from which the version of the rule holds, or the zero time for a fixed pattern.
func (m Match[T]) Since() time.Time {
	if m.names.version == 0 {
		return time.Time{}
	}
	return time.UnixMilli(m.names.since).UTC()
}

// First returns the first event of a stage. ok is false if the stage has none.
func (m Match[T]) First(stage string) (event T, ok bool) {
	for n := m.last; n != nil; n = n.before {
		if m.names.stages[n.stage] == stage {
			event, ok = n.event, true
		}
	}
	return event, ok
}

// Last returns the last event of a stage. ok is false if the stage has none.
func (m Match[T]) Last(stage string) (event T, ok bool) {
	for n := m.last; n != nil; n = n.before {
		if m.names.stages[n.stage] == stage {
			return n.event, true
		}
	}
	return event, false
}

// Of returns the events of a stage, in order.
func (m Match[T]) Of(stage string) []T {
	var events []T
	for n := m.last; n != nil; n = n.before {
		if m.names.stages[n.stage] == stage {
			events = append(events, n.event)
		}
	}
	slices.Reverse(events)
	return events
}

// All returns all events in order, each with the name of its stage.
func (m Match[T]) All() iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		var nodes []*node[T]
		for n := m.last; n != nil; n = n.before {
			nodes = append(nodes, n)
		}
		for _, n := range slices.Backward(nodes) {
			if !yield(m.names.stages[n.stage], n.event) {
				return
			}
		}
	}
}

// Begin returns the time of the first event.
func (m Match[T]) Begin() time.Time {
	n := m.last
	for n.before != nil {
		n = n.before
	}
	return time.UnixMilli(n.time).UTC()
}

// End returns the time of the last event.
func (m Match[T]) End() time.Time { return time.UnixMilli(m.last.time).UTC() }
