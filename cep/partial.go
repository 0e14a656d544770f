// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/dsl/rulebook"
)

// partials holds the partial matches of one pattern and key. A matcher does not modify the partials that it receives.
// It builds new ones, and holds them until its next call.
type partials[T any] struct {
	of   *machine[T]
	open []partial[T]  // a heap, ordered by first event; includes the empty match, from which new ones start
	done []complete[T] // a heap of complete matches, held back while a partial match has an earlier start
	next int64         // the number of the next event
}

// isNothing reports whether p holds at most the empty match.
func (p *partials[T]) isNothing() bool { return len(p.open) <= 1 && len(p.done) == 0 }

// A partial is a partial match. It has a state of the pattern's automaton (see [machine]), and a bit set of the state's
// open edges: those that later events may still follow.
type partial[T any] struct {
	state int32
	edges uint64
	begin mark // its first event
	node  *node[T]
}

// A mark is the sequence number of an event within its key, and its time.
type mark struct{ number, time int64 }

// atStart stands for the first event of the empty match, which has none. It sorts after all other marks in a heap.
var atStart = mark{math.MaxInt64, math.MaxInt64}

// A node is an event in partial matches. Partial matches with a common prefix share its nodes.
type node[T any] struct {
	before *node[T]
	stage  int32
	id     int32 // set only during encoding
	bytes  int32 // of this node and its predecessors, for rules: see [nodeBytes]
	mark
	event T
}

func (n *node[T]) size() int32 {
	if n == nil {
		return 0
	}
	return n.bytes
}

// A complete is a complete match. It may have to wait for partial matches that started earlier.
type complete[T any] struct {
	begin mark
	node  *node[T]
	at    int64 // when it completed, in ms since the Unix epoch
}

// A result is a match, or a partial match that has timed out.
type result[T any] struct {
	names   *names
	node    *node[T]
	time    int64 // when it completed or timed out, in ms since the Unix epoch
	expired bool
}

// A matcher runs a machine. It belongs to one goroutine.
type matcher[T any] struct {
	*machine[T]
	cache    *testCache[T]
	tests    [][]int32                // for each condition, the numbers of its functions that read only the event
	seen     []func(T, Match[T]) bool // for each condition, its function that reads the match, or nil
	tally    *rulebook.Tally          // nil for a fixed pattern
	round    int64                    // the last round of its [matcherSet] in which it was used
	draining bool                     // no new matches start
	results  []result[T]              // of the last call
	soonest  int64                    // the earliest timeout of the partial matches that the last call created
	limit    int                      // the most partial matches, or 0 for no limit
	dropped  int                      // the partial matches that the last call dropped for the limit
	free     freeList[partials[T]]

	// The state of the current call.
	partials[T]
	at    mark
	found []complete[T] // a heap
}

func newMatcher[T any](m *machine[T], l *testCache[T]) *matcher[T] {
	s := &matcher[T]{machine: m, cache: l, tests: make([][]int32, len(m.conds))}
	for i := range m.conds {
		s.seen = append(s.seen, m.conds[i].seen)
		for _, t := range m.conds[i].alone {
			s.tests[i] = append(s.tests[i], l.number(t))
		}
	}
	return s
}

// take matches the current event. Its time must not be before the time of the key's last event.
func (s *matcher[T]) take(p *partials[T], time int64) error {
	s.begin(p)
	s.at = mark{p.next, time}
	s.next++
	if s.preferred {
		s.prefer(p.open)
		return s.settle()
	}
	if len(p.open) == 0 {
		s.start()
	}
	for i := range p.open {
		s.advance(&p.open[i])
	}
	if more := len(s.open) - s.limit - 1; s.limit > 0 && more > 0 { // the empty match does not count
		s.open, s.dropped = dropFirst(s.open, more), more
	}
	return s.settle()
}

// expire ends the partial matches that have timed out by now. Call it before any event of that time.
func (s *matcher[T]) expire(p *partials[T], now int64) error {
	s.begin(p)
	if s.preferred {
		s.expirePreferred(p.open, now)
		return s.settle()
	}
	for i := range p.open {
		over, matches := s.over(&p.open[i], now)
		switch {
		case matches:
			s.found = push(s.found, complete[T]{p.open[i].begin, p.open[i].node, over})
		case over == math.MaxInt64:
			s.open = push(s.open, p.open[i])
		default:
			s.results = append(s.results, result[T]{&s.names, p.open[i].node, over, true})
		}
	}
	return s.settle()
}

// expires reports whether expire would change anything.
func (s *matcher[T]) expires(p *partials[T], now int64) bool {
	for i := range p.open {
		if over, _ := s.over(&p.open[i], now); over != math.MaxInt64 {
			return true
		}
	}
	return false
}

func (s *matcher[T]) begin(p *partials[T]) {
	free := s.free.take()
	if free.open == nil {
		free.open = make([]partial[T], 0, 2) // the empty match and one started match
	}
	s.partials = partials[T]{of: s.machine, open: free.open[:0], done: append(free.done[:0], p.done...), next: p.next}
	s.results, s.found, s.soonest, s.dropped = s.results[:0], s.found[:0], math.MaxInt64, 0
}

// recycle returns the memory of unused partial matches to the free list.
func (s *matcher[T]) recycle(p partials[T]) {
	if p.open == nil {
		return
	}
	clear(p.open)
	clear(p.done)
	s.free.give(p)
}

// begins reports whether a match can start with the event.
func (s *matcher[T]) begins() bool {
	for i := range s.states[0].edges {
		if s.meets(s.states[s.states[0].edges[i].to].cond, nil) {
			return true
		}
	}
	return false
}

// start starts the matches that begin with the event.
func (s *matcher[T]) start() {
	for i := range s.states[0].edges {
		if w := &s.states[0].edges[i]; !s.draining && s.meets(s.states[w.to].cond, nil) && !s.meetsOne(w.until, nil) && !s.meetsOne(w.taken, nil) {
			s.reach(nil, s.at, w.to)
		}
	}
	s.open = push(s.open, partial[T]{begin: atStart})
}

// advance adds the partial matches that result from p and the current event. Each edge that stays open becomes a
// partial match of its own: for example one that waits for a repetition, and one that waits for the next stage.
func (s *matcher[T]) advance(p *partial[T]) {
	if p.node == nil {
		s.start()
		return
	}
	edges := s.states[p.state].edges
	next := s.at.number == p.node.number+1
	open, marks := s.marks(p, next)
	repeats := uint64(0) // the edges that stay open and start one more repetition of a group
	for i := range edges {
		if repeats != 0 && edges[i].repeats != edges[i-1].repeats {
			s.wait(p, repeats|s.behind(p, i, open, next))
			repeats = 0
		}
		w, bit := &edges[i], uint64(1)<<i
		if open&bit == 0 || w.to == toNone || s.closes(w, p.node, next, open) {
			continue
		}
		if w.to == toEnd {
			switch {
			case len(w.never) == 0: // the next event has arrived, and was not forbidden
				s.found = push(s.found, complete[T]{p.begin, p.node, s.at.time})
			case !s.meetsOne(w.never, p.node):
				s.wait(p, bit|marks)
			}
			continue
		}
		takes := s.meets(s.states[w.to].cond, p.node)
		if takes && !s.meetsOne(w.taken, p.node) {
			s.reach(p.node, p.begin, w.to)
		}
		switch {
		case w.how == strict || w.how == relaxed && takes || s.meetsOne(w.never, p.node):
		case w.repeats != 0:
			repeats |= bit
		default:
			s.wait(p, bit|marks)
		}
	}
	if repeats != 0 {
		s.wait(p, repeats)
	}
}

// behind returns the open edges, from index i on, that the event does not forbid. The caller keeps them open while the
// partial match waits for another repetition of a group.
func (s *matcher[T]) behind(p *partial[T], i int, open uint64, next bool) uint64 {
	place := &s.states[p.state]
	open &^= 1<<i - 1 | place.once
	for ; i < len(place.edges); i++ {
		if w := &place.edges[i]; open&(1<<i) != 0 && (s.meetsOne(w.never, p.node) || next && s.meetsOne(w.next, p.node)) {
			open &^= 1 << i
		}
	}
	return open
}

// marks returns the open edges, and which of them are markers (see [greedyGuard]).
func (s *matcher[T]) marks(p *partial[T], next bool) (open, marks uint64) {
	open = p.edges
	edges := s.states[p.state].edges
	for i := range edges {
		if w := &edges[i]; w.to == toNone && open&(1<<i) != 0 {
			if next && s.meetsOne(w.until, p.node) {
				open &^= 1 << i
			} else {
				marks |= 1 << i
			}
		}
	}
	return open, marks
}

// closes reports whether the event closes an edge without being accepted by it.
func (s *matcher[T]) closes(w *edge, n *node[T], next bool, open uint64) bool {
	if w.gap > 0 && s.at.time-n.time >= w.gap || next && s.meetsOne(w.next, n) || s.meetsOne(w.until, n) {
		return true
	}
	for _, g := range w.greedy {
		if (g.mark < 0 || open&(1<<g.mark) != 0) && s.meets(g.cond, n) {
			return true
		}
	}
	return false
}

// wait keeps a partial match that does not accept the current event. The given edges stay open.
func (s *matcher[T]) wait(p *partial[T], edges uint64) {
	s.open = push(s.open, partial[T]{state: p.state, edges: edges, begin: p.begin, node: p.node})
}

// reach appends the current event to the match whose last node is n, and moves that match to the given state.
func (s *matcher[T]) reach(n *node[T], begin mark, to int32) {
	p := &s.states[to]
	n = s.extend(n, p.stage)
	if len(p.edges) > 0 {
		s.open = push(s.open, partial[T]{state: to, edges: 1<<len(p.edges) - 1, begin: begin, node: n})
		if s.within > 0 {
			s.soonest = min(s.soonest, begin.time+s.within)
		}
		if p.gap > 0 {
			s.soonest = min(s.soonest, s.at.time+p.gap)
		}
	}
	if p.ends {
		s.found = push(s.found, complete[T]{begin, n, s.at.time})
	}
}

// extend returns a node for the current event, which follows n.
func (s *matcher[T]) extend(n *node[T], stage int32) *node[T] {
	return &node[T]{before: n, stage: stage, bytes: n.size() + s.cache.eventSize(), mark: s.at, event: s.cache.event}
}

// meets reports whether the event meets a condition, for a partial match that ends with n.
func (s *matcher[T]) meets(cond int32, n *node[T]) bool {
	if cond < 0 {
		return false
	}
	if !s.cache.meets(s.tests[cond]) {
		return false
	}
	seen := s.seen[cond]
	return seen == nil || seen(s.cache.event, Match[T]{&s.names, n})
}

func (s *matcher[T]) meetsOne(conds []int32, n *node[T]) bool {
	for _, c := range conds {
		if s.meets(c, n) {
			return true
		}
	}
	return false
}

// over returns the time at which a partial match timed out, or MaxInt64 if it has not. The second result is true if the
// timeout completes the match, as for a pattern that ends with a negation.
func (s *matcher[T]) over(p *partial[T], now int64) (at int64, matches bool) {
	if p.node == nil || p.isDone() {
		return math.MaxInt64, false
	}
	whole := int64(math.MaxInt64)
	if s.within > 0 && now-p.begin.time >= s.within {
		whole = p.begin.time + s.within
	}
	closed := int64(math.MinInt64) // when the last edge closed, if all have
	edges := s.states[p.state].edges
	for i := range edges {
		w := &edges[i]
		switch {
		case p.edges&(1<<i) == 0 || w.to == toNone:
		case w.to == toEnd && len(w.never) > 0 && whole != math.MaxInt64:
			return whole, true
		case w.gap == 0 || now-p.node.time < w.gap:
			closed = math.MaxInt64
		default:
			closed = max(closed, p.node.time+w.gap)
		}
	}
	return min(whole, closed), false
}

// expiry returns a time after now by which the partial matches must be checked for timeouts again. It returns MaxInt64
// if none can time out.
func (s *matcher[T]) expiry(now int64) int64 {
	soonest := int64(math.MaxInt64)
	for i := range s.open {
		o := &s.open[i]
		if o.node == nil || o.isDone() {
			continue
		}
		if s.within > 0 {
			soonest = min(soonest, o.begin.time+s.within)
		}
		for j, w := range s.states[o.state].edges {
			if at := o.node.time + w.gap; w.gap > 0 && at > now && o.edges&(1<<j) != 0 {
				soonest = min(soonest, at)
			}
		}
	}
	return soonest
}

// settle moves the complete matches to the results, and applies the skip strategy.
func (s *matcher[T]) settle() error {
	for _, m := range s.found {
		if s.skip.kind == noSkip {
			s.results = append(s.results, result[T]{&s.names, m.node, m.at, false})
		} else {
			s.done = push(s.done, m)
		}
	}
	for len(s.done) > 0 && (len(s.open) == 0 || s.done[0].first() <= s.open[0].first()) {
		var m complete[T]
		m, s.done = pop(s.done)
		from, err := s.skipTo(m)
		if err != nil {
			return err
		}
		s.open, s.done = dropBefore(s.open, from), dropBefore(s.done, from)
		s.results = append(s.results, result[T]{&s.names, m.node, m.at, false})
	}
	return nil
}

// skipTo applies the skip strategy to the match m. Partial matches that started before the returned event number must
// be discarded.
func (s *matcher[T]) skipTo(m complete[T]) (int64, error) {
	if s.skip.kind == skipToNext {
		return m.begin.number + 1, nil
	}
	if s.skip.kind == skipPastLast {
		return m.node.number + 1, nil
	}
	to := int64(-1)
	for n := m.node; n != nil; n = n.before {
		if n.stage == s.target && (to < 0 || s.skip.kind == skipToFirst) {
			to = n.number
		}
	}
	switch {
	case !s.skip.must:
	case to < 0:
		return 0, fmt.Errorf("a match has no event of stage %q to skip to", s.skip.stage)
	case to == m.begin.number:
		return 0, fmt.Errorf("a match begins with stage %q: to skip there would find it again", s.skip.stage)
	}
	return to, nil
}
