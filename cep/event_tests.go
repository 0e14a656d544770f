// SPDX-License-Identifier: Apache-2.0

package cep

import "slices"

// A testCache holds the current event and the results of its tests. A test is a pattern's condition on the event alone.
// All patterns of one Detect operator share the cache, so that each test runs at most once per event.
type testCache[T any] struct {
	event      T
	tests      []*test[T]
	asked, met []uint64 // bit sets, indexed by test number
}

// number registers a test if it is new, and returns its number.
func (l *testCache[T]) number(t *test[T]) int32 {
	for i := range l.tests {
		if l.tests[i] == t {
			return int32(i)
		}
	}
	l.tests = append(l.tests, t)
	if len(l.tests) > 64*len(l.asked) {
		l.asked, l.met = append(l.asked, 0), append(l.met, 0)
	}
	return int32(len(l.tests) - 1)
}

// at makes event the current event.
func (l *testCache[T]) at(event T) {
	l.event = event
	clear(l.asked)
}

// meets reports whether the event passes all of these tests.
func (l *testCache[T]) meets(tests []int32) bool {
	for _, t := range tests {
		word, bit := t/64, uint64(1)<<(t%64)
		if l.asked[word]&bit == 0 {
			l.note(t, l.tests[t].met(l.event))
		}
		if l.met[word]&bit == 0 {
			return false
		}
	}
	return true
}

// note caches the result of a test.
func (l *testCache[T]) note(t int32, met bool) {
	word, bit := t/64, uint64(1)<<(t%64)
	l.asked[word] |= bit
	if met {
		l.met[word] |= bit
	} else {
		l.met[word] &^= bit
	}
}

// A starts is a quick filter: an event can start a match of some pattern only if it passes one of these tests.
type starts[T any] struct {
	tests   []func(T) bool
	numbers []int32
	any     bool // some pattern can start without passing a test
}

// add adds the tests by which a match of one pattern can start.
func (s *starts[T]) add(of *matcher[T]) {
	for _, w := range of.states[0].edges {
		tests := of.tests[of.states[w.to].cond]
		if len(tests) == 0 {
			s.any = true
		} else if !slices.Contains(s.numbers, tests[0]) {
			s.numbers = append(s.numbers, tests[0])
			s.tests = append(s.tests, of.cache.tests[tests[0]].met)
		}
	}
}

// met reports whether the cache's current event may start a match.
func (s *starts[T]) met(l *testCache[T]) bool {
	for i, met := range s.tests {
		if met(l.event) {
			l.note(s.numbers[i], true)
			return true
		}
	}
	return s.any
}
