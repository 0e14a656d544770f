// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/dsl/rulebook"
	"github.com/millrace/millrace/serde"
)

// A ruleTask keeps the matchers of one task in step with the rules, and keeps the failures of a rule from reaching the
// task.
type ruleTask[T any] struct {
	cursor   *rulebook.Cursor
	book     *rulebook.Book
	compiler *ruleCompiler[T]
	matchers *matcherSet[T]
	guarded  int // the tests before this number are guarded
	changes  int // since the matchers were pruned
	buf      []byte
}

func newRuleTask[T any](book *rulebook.Book, c *ruleCompiler[T], matchers *matcherSet[T], events serde.Serde[T]) *ruleTask[T] {
	t := &ruleTask[T]{book: book, compiler: c, matchers: matchers}
	t.cursor, matchers.prepare, matchers.failed = book.Cursor(t.replace), t.prepare, t.testFailed
	matchers.cache.sizeOf = func(event T) int32 {
		t.buf, _ = events.Append(t.buf[:0], event) // the commit reports an event that cannot be encoded
		return nodeBytes(len(t.buf))
	}
	return t
}

// replace disables one version of a rule, and enables another.
func (t *ruleTask[T]) replace(was, now string) {
	if was != "" {
		if m, err := t.compiler.machineOf([]byte(was)); err == nil { // otherwise it was never enabled
			t.matchers.disable(m)
		}
		if t.changes++; t.changes > max(len(t.matchers.all)/2, 64) {
			t.changes, t.guarded = 0, 0
			t.matchers.prune()
		}
	}
	if now != "" {
		m, err := t.compiler.machineOf([]byte(now))
		if err != nil { // the book has accepted it, but Language may have changed since
			s, _ := rulebook.DecodeSource([]byte(now))
			t.book.Tally(s.Name).Fail(err.Error())
			return
		}
		t.matchers.enable(m)
	}
}

// prepare connects a new matcher to the tally of its rule, and makes its conditions survive a panic.
func (t *ruleTask[T]) prepare(s *matcher[T]) {
	s.tally = t.book.Tally(s.pattern)
	for i, seen := range s.seen {
		if seen != nil {
			s.seen[i] = func(event T, m Match[T]) bool {
				defer func() {
					if v := recover(); v != nil {
						s.conditionFailed(v)
					}
				}()
				return seen(event, m)
			}
		}
	}
	for tests := s.cache.tests; t.guarded < len(tests); t.guarded++ {
		number, met := int32(t.guarded), tests[t.guarded]
		tests[number] = func(event T) bool {
			defer func() {
				if v := recover(); v != nil {
					t.testFailed(number, v)
				}
			}()
			return met(event)
		}
	}
}

// testFailed counts the panic of a test for all enabled matchers that use the test.
func (t *ruleTask[T]) testFailed(test int32, v any) {
	for _, s := range t.matchers.all {
		if !s.draining && slices.ContainsFunc(s.tests, func(tests []int32) bool { return slices.Contains(tests, test) }) {
			s.conditionFailed(v)
		}
	}
}

func (s *matcher[T]) conditionFailed(v any) { s.tally.Fail(fmt.Sprint("a condition has failed: ", v)) }

// maxRowBytes is the most that the partial matches of one key may take. The row must fit into a changelog record, and
// brokers accept 1 MB by default.
const maxRowBytes = 900_000

// The most bytes that the numbers of a node, a partial match and a pattern take in a row: see [partials.encode].
const (
	nodeOverhead    = 24
	partialOverhead = 32
	patternOverhead = 32
)

// nodeBytes returns the most bytes that a node takes in a row, given the length of its event.
func nodeBytes(event int) int32 { return int32(min(event, maxRowBytes)) + nodeOverhead }

// bytes returns the most that p takes in a row. A node counts once for each partial match that has it.
func (p *partials[T]) bytes() int {
	sum := patternOverhead + len(p.of.source) + partialOverhead*(len(p.open)+len(p.done))
	for i := range p.open {
		sum += int(p.open[i].node.size())
	}
	for i := range p.done {
		sum += int(p.done[i].node.size())
	}
	return sum
}

// fit drops partial matches until the row fits into maxRowBytes, and returns the number of those that it dropped.
func (t *ruleTask[T]) fit(r *row[T]) (dropped int) {
	for {
		sum, most, largest := 0, 0, 0
		for i := range r.patterns {
			n := r.patterns[i].bytes()
			if sum += n; n > most {
				most, largest = n, i
			}
		}
		if sum <= maxRowBytes {
			return dropped
		}
		p := &r.patterns[largest]
		n := p.dropOldest()
		dropped += n
		t.matchers.of(p.of).tally.Drop(n)
		if p.isNothing() {
			r.patterns = slices.Delete(r.patterns, largest, largest+1)
		}
	}
}

// dropOldest drops the partial matches that started in the first eighth of the events since the oldest did, and returns
// their number.
func (p *partials[T]) dropOldest() int {
	oldest, before := int64(math.MaxInt64), len(p.open)+len(p.done)
	if len(p.open) > 0 {
		oldest = p.open[0].first()
	}
	if len(p.done) > 0 {
		oldest = min(oldest, p.done[0].first())
	}
	keep := oldest + 1 + (p.next-oldest)/8
	p.open, p.done = dropBefore(p.open, keep), dropBefore(p.done, keep)
	return before - len(p.open) - len(p.done)
}
