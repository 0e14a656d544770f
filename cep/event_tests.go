// SPDX-License-Identifier: Apache-2.0

package cep

// A testCache holds the current event and the results of its tests. A test is a pattern's condition on the event alone.
// All patterns of one Detect operator share the cache, so that each test runs at most once per event.
type testCache[T any] struct {
	event      T
	numbers    map[*test[T]]int32
	tests      []func(T) bool
	asked, met []uint64 // bit sets, indexed by test number
	presets    []uint64 // the tests that count as failed for each event, unless note says otherwise

	sizeOf func(T) int32 // nil if sizes do not matter
	size   int32         // of the event; 0 if it is not known yet
}

// number registers a test if it is new, and returns its number.
func (l *testCache[T]) number(t *test[T]) int32 {
	n, ok := l.numbers[t]
	if ok {
		return n
	}
	if l.numbers == nil {
		l.numbers = map[*test[T]]int32{}
	}
	n = int32(len(l.tests))
	l.numbers[t], l.tests = n, append(l.tests, t.met)
	if len(l.tests) > 64*len(l.asked) {
		l.asked, l.met, l.presets = append(l.asked, 0), append(l.met, 0), append(l.presets, 0)
	}
	return n
}

// preset sets whether the caller runs a test for each event, and notes it if it passes. That is faster than to cache
// each failure. It returns the test's number, and ignores a nil test.
func (l *testCache[T]) preset(t *test[T], on bool) int32 {
	if t == nil {
		return -1
	}
	n := l.number(t)
	if l.presets[n/64] &^= 1 << (n % 64); on {
		l.presets[n/64] |= 1 << (n % 64)
	}
	return n
}

// at makes event the current event.
func (l *testCache[T]) at(event T) {
	l.event, l.size = event, 0
	copy(l.asked, l.presets)
	clear(l.met)
}

// eventSize returns the size of the current event, or 0 if sizes do not matter.
func (l *testCache[T]) eventSize() int32 {
	if l.size == 0 && l.sizeOf != nil {
		l.size = l.sizeOf(l.event)
	}
	return l.size
}

// meets reports whether the event passes all of these tests.
func (l *testCache[T]) meets(tests []int32) bool {
	for _, t := range tests {
		word, bit := t/64, uint64(1)<<(t%64)
		if l.asked[word]&bit == 0 {
			l.note(t, l.tests[t](l.event))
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
	}
}
