// SPDX-License-Identifier: Apache-2.0

package cep

import "slices"

// A matcherSet holds the matchers of one Detect operator in one task, and knows which of them may start matches. The
// others only finish their partial matches.
type matcherSet[T any] struct {
	cache   *testCache[T]
	limit   int                     // see [matcher].limit
	prepare func(*matcher[T])       // called for each new matcher; may be nil
	failed  func(test int32, v any) // takes the panic of a start's test; if it is nil, the panic goes on

	all    map[*machine[T]]*matcher[T]
	last   *matcher[T] // the last result of the method of
	starts []start[T]
	tested int           // the number of starts whose tests have run for the current event
	passed []*start[T]   // those whose tests it has passed
	round  int64         // counts the updates of rows: see [matcher].round
	begun  []*matcher[T] // the last result of the method starting
}

// A start lists the matchers whose matches can start only with an event that passes one test. So an event costs as much
// as the patterns have different first tests, and not as much as there are patterns.
type start[T any] struct {
	test     *test[T] // nil for the matchers that can start without passing a test
	number   int32    // of the test
	matchers []*matcher[T]
}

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
	for _, t := range m.firstTests() {
		i := slices.IndexFunc(ms.starts, func(st start[T]) bool { return st.test == t })
		if i < 0 {
			i, ms.starts = len(ms.starts), append(ms.starts, start[T]{test: t, number: ms.cache.preset(t, true)})
		}
		ms.starts[i].matchers = append(ms.starts[i].matchers, s)
	}
}

// disable undoes enable.
func (ms *matcherSet[T]) disable(m *machine[T]) {
	s := ms.of(m)
	s.draining = true
	for _, t := range m.firstTests() {
		i := slices.IndexFunc(ms.starts, func(st start[T]) bool { return st.test == t })
		st := &ms.starts[i]
		if st.matchers = slices.DeleteFunc(st.matchers, func(other *matcher[T]) bool { return other == s }); len(st.matchers) == 0 {
			ms.starts = slices.Delete(ms.starts, i, i+1)
			ms.cache.preset(t, false)
		}
	}
}

// prune releases the matchers that are not enabled, and their tests. Those that are needed again are created again.
func (ms *matcherSet[T]) prune() {
	all := ms.all
	*ms.cache = testCache[T]{sizeOf: ms.cache.sizeOf}
	ms.all, ms.last, ms.starts, ms.passed, ms.begun = map[*machine[T]]*matcher[T]{}, nil, nil, nil, nil
	for m, s := range all {
		if !s.draining {
			ms.enable(m)
		}
	}
}

// firstTests returns tests of which an event must pass one to start a match. A nil test is passed by every event.
func (m *machine[T]) firstTests() (tests []*test[T]) {
	for _, w := range m.states[0].edges {
		var t *test[T]
		if all := m.conds[m.states[w.to].cond].alone; len(all) > 0 {
			t = all[0]
		}
		if !slices.Contains(tests, t) {
			tests = append(tests, t)
		}
	}
	return tests
}

// at makes event the current event, runs the tests of all starts, and reports whether it has passed one.
func (ms *matcherSet[T]) at(event T) bool {
	ms.cache.at(event)
	ms.passed = ms.passed[:0]
	for ms.tested = 0; ms.tested < len(ms.starts); ms.tested++ {
		ms.testStarts()
	}
	return len(ms.passed) > 0
}

// testStarts runs the tests of the remaining starts. It returns early if it has recovered from the panic of one.
func (ms *matcherSet[T]) testStarts() {
	if ms.failed != nil {
		defer func() {
			if v := recover(); v != nil {
				ms.failed(ms.starts[ms.tested].number, v)
			}
		}()
	}
	for ; ms.tested < len(ms.starts); ms.tested++ {
		st := &ms.starts[ms.tested]
		if st.test == nil {
			ms.passed = append(ms.passed, st)
		} else if st.test.met(ms.cache.event) {
			ms.passed = append(ms.passed, st)
			ms.cache.note(st.number, true)
		}
	}
}

// starting returns, in order, the matchers that start a match with the current event and have not been used in this
// round.
func (ms *matcherSet[T]) starting() []*matcher[T] {
	begun := ms.begun[:0]
	for _, st := range ms.passed {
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
