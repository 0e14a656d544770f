// SPDX-License-Identifier: Apache-2.0

package cep

import "slices"

// A matcherSet holds the matchers of one Detect operator in one task, and knows which of them may start matches. The
// others only finish their partial matches.
type matcherSet[T any] struct {
	cache   *testCache[T]
	limit   int               // see [matcher].limit
	prepare func(*matcher[T]) // called for each new matcher; may be nil

	all    map[*machine[T]]*matcher[T]
	last   *matcher[T] // the last result of the method of
	starts []start[T]
	round  int64         // counts the updates of rows: see [matcher].round
	begun  []*matcher[T] // the last result of the method starting
}

// A start lists the matchers whose matches can start only with an event that passes one test. So an event costs as much
// as the patterns have different first tests, and not as much as there are patterns.
type start[T any] struct {
	test     int32 // or noTest
	matchers []*matcher[T]
}

// noTest is the test of the matchers that can start without passing one.
const noTest = -1

// of returns the matcher of a machine.
func (ms *matcherSet[T]) of(m *machine[T]) *matcher[T] {
	if ms.last != nil && ms.last.machine == m {
		return ms.last
	}
	if ms.last = ms.all[m]; ms.last == nil {
		s := newMatcher(m, ms.cache)
		if s.limit, s.draining = ms.limit, true; ms.prepare != nil {
			ms.prepare(s)
		}
		ms.last, ms.all[m] = s, s
	}
	return ms.last
}

// enable lets a machine start matches.
func (ms *matcherSet[T]) enable(m *machine[T]) {
	s := ms.of(m)
	s.draining = false
	for _, t := range s.firstTests() {
		i := slices.IndexFunc(ms.starts, func(st start[T]) bool { return st.test == t })
		if i < 0 {
			i, ms.starts = len(ms.starts), append(ms.starts, start[T]{test: t})
		}
		ms.starts[i].matchers = append(ms.starts[i].matchers, s)
	}
}

// disable undoes enable.
func (ms *matcherSet[T]) disable(m *machine[T]) {
	s := ms.of(m)
	s.draining = true
	for _, t := range s.firstTests() {
		i := slices.IndexFunc(ms.starts, func(st start[T]) bool { return st.test == t })
		st := &ms.starts[i]
		if st.matchers = slices.DeleteFunc(st.matchers, func(other *matcher[T]) bool { return other == s }); len(st.matchers) == 0 {
			ms.starts = slices.Delete(ms.starts, i, i+1)
		}
	}
}

// prune releases the matchers that are not enabled, and their tests. Those that are needed again are created again.
func (ms *matcherSet[T]) prune() {
	all := ms.all
	*ms.cache = testCache[T]{sizeOf: ms.cache.sizeOf}
	ms.all, ms.last, ms.starts, ms.begun = map[*machine[T]]*matcher[T]{}, nil, nil, nil
	for m, s := range all {
		if !s.draining {
			ms.enable(m)
		}
	}
}

// firstTests returns tests of which an event must pass one to start a match.
func (s *matcher[T]) firstTests() (tests []int32) {
	for _, w := range s.states[0].edges {
		t := int32(noTest)
		if all := s.tests[s.states[w.to].cond]; len(all) > 0 {
			t = all[0]
		}
		if !slices.Contains(tests, t) {
			tests = append(tests, t)
		}
	}
	return tests
}

// firstStart returns the index of the first start whose test the current event passes, or the number of starts. Most
// events pass none, so it caches only a success.
func (ms *matcherSet[T]) firstStart() int {
	for i := range ms.starts {
		switch t := ms.starts[i].test; {
		case t == noTest:
			return i
		case ms.cache.tests[t](ms.cache.event):
			ms.cache.note(t, true)
			return i
		}
	}
	return len(ms.starts)
}

// starting returns, in order, the matchers that start a match with the current event and have not been used in this
// round. It skips the given number of starts.
func (ms *matcherSet[T]) starting(skip int) []*matcher[T] {
	begun := ms.begun[:0]
	for _, st := range ms.starts[skip:] {
		if st.test != noTest && !ms.cache.meets([]int32{st.test}) {
			continue
		}
		for _, s := range st.matchers {
			if s.round != ms.round && s.begins() {
				s.round, begun = ms.round, append(begun, s)
			}
		}
	}
	if ms.begun = begun; len(begun) > 1 {
		slices.SortFunc(begun, func(a, b *matcher[T]) int { return a.compare(&b.names) })
	}
	return begun
}
