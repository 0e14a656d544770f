// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"math"
	"slices"
)

// This file matches patterns with [Pattern.Preferred]. The partial matches that started with the same event are
// adjacent in a list, in order of preference. When one of them completes, the less preferred ones are discarded. The
// complete match is emitted once all more preferred ones have failed.

// isDone is the bit of partial.edges that marks a partial match as complete. The other bits then hold the time of
// completion.
const isDone = 1 << 63

func (p *partial[T]) isDone() bool { return p.edges&isDone != 0 }

// sameBegin returns how many partial matches at the head of the list have the same first event.
func sameBegin[T any](open []partial[T]) int {
	n := 1
	for n < len(open) && open[n].begin == open[0].begin {
		n++
	}
	return n
}

// prefer matches the current event against the given partial matches.
func (s *matcher[T]) prefer(open []partial[T]) {
	if len(open) == 0 {
		s.beginPreferred()
	}
	for len(open) > 0 {
		n := sameBegin(open)
		for i := range open[:n] {
			if s.follow(&open[i]) {
				break
			}
		}
		open = open[n:]
	}
	for s.limit > 0 && len(s.open) > s.limit+1 {
		all := len(s.open)
		s.open = dropBefore(s.open, s.open[0].first()+1)
		s.dropped += all - len(s.open)
	}
	s.choose()
}

// follow adds the successors of a partial match for the event, and reports whether one is complete.
func (s *matcher[T]) follow(p *partial[T]) bool {
	if p.node == nil {
		s.beginPreferred()
		return false
	}
	if p.isDone() {
		s.open = append(s.open, *p)
		return true
	}
	next := s.at.number == p.node.number+1
	waits := uint64(0) // edges before the current one, and so preferred to it, that stay open
	edges := s.states[p.state].edges
	for i := range edges {
		w, bit := &edges[i], uint64(1)<<i
		if p.edges&bit == 0 || s.closes(w, p.node, next, 0) {
			continue
		}
		if w.to == toEnd {
			if len(w.never) == 0 { // the next event has arrived, and was not forbidden
				s.waitPreferred(p, waits)
				s.open = append(s.open, p.done(s.at.time))
				return true
			}
		} else if s.meets(s.states[w.to].cond, p.node) {
			if !s.meetsOne(w.taken, p.node) {
				s.waitPreferred(p, waits)
				waits = 0
				if s.reachPreferred(p.node, p.begin, w.to) {
					return true
				}
			}
			if w.how == relaxed {
				continue
			}
		}
		if w.how != strict && !s.meetsOne(w.never, p.node) {
			waits |= bit
		}
	}
	s.waitPreferred(p, waits)
	return false
}

// done returns p, marked as completed at a time.
func (p *partial[T]) done(at int64) partial[T] {
	return partial[T]{state: p.state, edges: isDone | uint64(at), begin: p.begin, node: p.node}
}

// beginPreferred starts the matches that begin with the event.
func (s *matcher[T]) beginPreferred() {
	for i := range s.states[0].edges {
		w := &s.states[0].edges[i]
		if !s.draining && s.meets(s.states[w.to].cond, nil) && !s.meetsOne(w.until, nil) && !s.meetsOne(w.taken, nil) && s.reachPreferred(nil, s.at, w.to) {
			break
		}
	}
	s.open = append(s.open, partial[T]{begin: atStart})
}

// waitPreferred keeps a partial match that does not accept the current event. The given edges stay open, so later
// events may follow them.
func (s *matcher[T]) waitPreferred(p *partial[T], edges uint64) {
	s.add(partial[T]{state: p.state, edges: edges, begin: p.begin, node: p.node})
}

// reachPreferred appends the current event to the match whose last node is n, and moves that match to the given state.
// It reports whether the match is now complete.
func (s *matcher[T]) reachPreferred(n *node[T], begin mark, to int32) bool {
	place := &s.states[to]
	p := partial[T]{state: to, begin: begin, node: s.extend(n, place.stage)}
	ends := slices.IndexFunc(place.edges, func(w edge) bool { return w.to == toDone })
	if ends < 0 {
		p.edges = 1<<len(place.edges) - 1
	} else {
		p.edges = 1<<ends - 1
	}
	s.add(p)
	if s.within > 0 {
		s.soonest = min(s.soonest, begin.time+s.within)
	}
	if place.gap > 0 {
		s.soonest = min(s.soonest, s.at.time+place.gap)
	}
	if ends >= 0 {
		s.open = append(s.open, p.done(s.at.time))
	}
	return ends >= 0
}

// add adds the partial match p. If a more preferred partial match in the same state has an edge open, p does not need
// that edge, since following it would have the same outcome. So add closes such edges in p. It keeps them if a time
// limit counts from the last event or a condition reads the match, because the outcomes may then differ.
func (s *matcher[T]) add(p partial[T]) {
	if !s.looksBack && s.states[p.state].gap == 0 {
		for i := len(s.open) - 1; i >= 0 && s.open[i].begin == p.begin; i-- {
			if o := &s.open[i]; o.state == p.state && (o.node.number == s.at.number) == (p.node.number == s.at.number) {
				p.edges &^= o.edges
			}
		}
	}
	if p.edges != 0 {
		s.open = append(s.open, p)
	}
}

// expirePreferred ends the partial matches that have timed out by now. If all partial matches with the same first event
// time out, only the most preferred one is reported.
func (s *matcher[T]) expirePreferred(open []partial[T], now int64) {
	for len(open) > 0 {
		n, before := sameBegin(open), len(s.open)
		var lost []result[T]
		for i := range open[:n] {
			p := &open[i]
			over, matches := s.over(p, now)
			switch {
			case matches:
				s.open = append(s.open, p.done(over))
			case over == math.MaxInt64:
				s.open = append(s.open, *p)
			default:
				lost = append(lost, result[T]{&s.names, p.node, over, true})
			}
			if matches || p.isDone() {
				break
			}
		}
		if len(s.open) == before {
			s.results = append(s.results, lost[0])
		}
		open = open[n:]
	}
	s.choose()
}

// choose moves the matches that nothing can beat any more to s.found.
func (s *matcher[T]) choose() {
	rest := s.open[:0]
	for open := s.open; len(open) > 0; {
		n := sameBegin(open)
		if p := &open[0]; p.isDone() {
			s.found = push(s.found, complete[T]{p.begin, p.node, int64(p.edges &^ isDone)})
		} else {
			rest = append(rest, open[:n]...)
		}
		open = open[n:]
	}
	clear(s.open[len(rest):])
	s.open = rest
}
