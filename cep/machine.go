// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"strings"
	"time"
)

// A machine is a pattern that is compiled to a nondeterministic automaton. A pattern is a sequence of stages, each of
// which accepts events. The machine has one state for each event that a match can contain, and edges from each state to
// the states that can follow. There are no empty transitions: an edge leads directly past an optional or finished
// stage.
//
// Groups and repetitions are unrolled, so a stage that repeats three times is three states. A partial match therefore
// consists of a state, the events so far, and the set of that state's edges that it may still follow (its open edges).
type machine[T any] struct {
	names
	conds  []condition[T] // by number
	states []nfaState     // matches start at the first
	within int64          // ms; 0 is no limit
	skip   Skip
	target int32 // the stage that skip names, or -1
	// preferred is true if the edges of each state are sorted by preference: see [Pattern.Preferred].
	preferred bool
	looksBack bool // some condition reads the match

	fingerprint uint64 // a hash of everything that gives a stored partial match its meaning
	source      string // for a rule, its encoded [rulebook.Source]
}

type nfaState struct {
	stage int32
	cond  int32 // the condition that an event must meet to enter this state
	edges []edge
	ends  bool   // a match may end here
	gap   int64  // the shortest gap of its edges, or 0 if none has one
	once  uint64 // bit set of the edges to toEnd that only the next event decides (NotNext)
}

// An edge leads from a state to the next one, or to the end of the match. It is open until an event arrives that the
// pattern does not allow between the two states.
type edge struct {
	to  int32 // a state, or toEnd, toNone or toDone
	how contiguity

	never  []int32       // conditions that no event in between may meet: NotFollowedBy
	next   []int32       // conditions that the next event may not meet: NotNext
	until  []int32       // conditions that neither an event in between nor the accepted event may meet
	taken  []int32       // conditions that the accepted event may not meet
	greedy []greedyGuard // an event that one of these greedy stages would accept closes the edge
	gap    int64         // the time limit since the last event in ms, or 0
	// repeats is nonzero for an edge that starts one more repetition of a group. All edges into the same repetition are
	// adjacent, and have the same number. While they are open, the edges after them in the list stay open too.
	repeats int32
	rank    string // the sort key among the preferred edges of its state; used only during compilation
}

// A greedyGuard keeps the next stage from accepting the events that meet cond, because a greedy stage takes them. If
// the greedy stage has an Until condition, the guard ends with it. An extra edge that leads nowhere, called a marker,
// tracks that: it is open until the condition is met.
type greedyGuard struct {
	cond int32
	mark int32 // the index of the marker among the state's edges; -1 if the guard always applies
}

const (
	toEnd  = -1 // the match ends once the edge has stayed open long enough
	toNone = -2 // the edge is a marker: see greedyGuard
	toDone = -3 // the match is complete, unless an earlier edge leads to a preferred match
)

// maxEdges is the most edges that a state may have. A partial match keeps its open edges in a uint64, and needs the top
// bit to mark itself as complete.
const maxEdges = 63

// An exit is a state whose edges are incomplete, because the next stage is not compiled yet.
type exit struct {
	state int32
	edge  // the properties that its future edges share
}

type edgeAt struct{ state, edge int }

type compiler[T any] struct {
	*machine[T]
	limits
	number map[string]int32 // of each stage, by name
	until  []int32          // the Until conditions of the enclosing groups
	groups int32            // the number of group repetitions so far
	again  []edgeAt         // edges that repeat the last stage, from the states where that stage could also end
	errs   []error
}

// limits bound the time and the memory of a compilation.
type limits struct {
	maxStates int // for a pattern such as a thousand repetitions of a thousand repetitions; an event takes two states
	maxStages int
}

func compile[T any](name string, p Pattern[T]) (*machine[T], error) {
	return compileWithin(limits{maxStates: 10_000, maxStages: math.MaxInt}, name, p)
}

func compileWithin[T any](l limits, name string, p Pattern[T]) (*machine[T], error) {
	c := &compiler[T]{limits: l, machine: &machine[T]{names: names{pattern: name}, within: p.within.Milliseconds(), skip: p.skip, target: -1, preferred: p.preferred}, number: map[string]int32{}}
	if p.preferred && p.skip.kind == noSkip {
		c.skip = SkipPastLast
	}
	if c.check(p); len(c.stages) > c.maxStages {
		c.fail("the pattern has %d stages, and at most %d are allowed", len(c.stages), c.maxStages)
	}
	if len(c.errs) > 0 {
		return nil, errors.Join(c.errs...)
	}
	c.states = append(c.states, nfaState{stage: -1, cond: -1})
	for _, x := range c.sequence(p.stages, []exit{{state: 0}}, first) {
		c.end(x)
	}
	for i := range c.states {
		c.rank(int32(i))
		for _, w := range c.states[i].edges {
			if w.gap > 0 && (c.states[i].gap == 0 || w.gap < c.states[i].gap) {
				c.states[i].gap = w.gap
			}
		}
		if len(c.states[i].edges) > maxEdges {
			c.fail("after stage %q there are %d possible transitions, and at most %d are supported", c.stages[max(c.states[i].stage, 0)], len(c.states[i].edges), maxEdges)
			break
		}
	}
	if len(c.states) > c.maxStates {
		c.fail("with its repetitions unrolled, the pattern has more than %d events", c.maxStates/2-1)
	}
	if err := errors.Join(c.errs...); err != nil {
		return nil, err
	}
	c.looksBack = slices.ContainsFunc(c.conds, func(c condition[T]) bool { return c.seen != nil })
	c.fingerprint = c.sum()
	return c.machine, nil
}

// sum hashes the names and the states. Conditions are functions, so it cannot detect a change in them.
func (m *machine[T]) sum() uint64 {
	h := fnv.New64a()
	_, _ = fmt.Fprintf(h, "%q %v %v %v %v", m.pattern, m.states, m.stages, m.within, m.preferred)
	return h.Sum64()
}

func (c *compiler[T]) fail(format string, args ...any) {
	c.errs = append(c.errs, fmt.Errorf(format, args...))
}

// condition registers a condition, and returns its number.
func (c *compiler[T]) condition(cond condition[T]) int32 {
	for _, stage := range cond.reads {
		if _, ok := c.number[stage]; !ok && len(c.errs) == 0 {
			c.fail("a condition reads stage %q, and the pattern has only %q", stage, c.stages)
		}
	}
	c.conds = append(c.conds, cond)
	return int32(len(c.conds) - 1)
}

// sequence compiles a list of stages that follows the given exits. The last argument is the contiguity of the first
// stage.
func (c *compiler[T]) sequence(stages []stage[T], from []exit, how contiguity) []exit {
	var again []edgeAt
	for i := range stages {
		s := stages[i]
		if s.how == first {
			s.how = how
		}
		if s.not {
			cond := c.condition(s.where)
			for j := range from {
				from[j].forbid(s.how, cond)
			}
			for _, at := range again { // the negation applies as soon as the previous stage may be over
				c.states[at.state].edges[at.edge].forbid(s.how, cond)
			}
			continue
		}
		c.again = nil
		from = c.repeated(&s, from)
		again = c.again
	}
	return from
}

// forbid adds a negated condition to the edge. With strict contiguity it applies only to the next event, and otherwise
// to every event while the edge is open.
func (w *edge) forbid(how contiguity, cond int32) {
	if how == strict {
		w.next = append(slices.Clip(w.next), cond)
	} else {
		w.never = append(slices.Clip(w.never), cond)
	}
}

// repeated compiles all repetitions of a stage.
func (c *compiler[T]) repeated(s *stage[T], from []exit) []exit {
	var skip, out []exit
	conds := c.conditionsOf(s)
	least := max(s.least, 1)
	if s.canMiss() {
		skip = from
	}
	if s.isEmpty() { // repetitions without an event do not count
		least = 1
	}
	more, less := "0", "1" // sort keys for repeating the stage again, and for going on to the next stage
	if !s.greedy {
		more, less = less, more
	}
	if s.optional || s.isEmpty() {
		skip, from = ranked(skip, "1"), ranked(from, "0")
	} else if s.least == 0 {
		skip, from = ranked(skip, less), ranked(from, more)
	}
	at := from
	for i := 1; (s.most == 0 || i <= s.most) && len(c.states) <= c.maxStates; i++ {
		how, gap := s.how, s.gap
		if i > 1 {
			how, gap = s.inner, s.repeatGap
		}
		c.states = append(c.states, nfaState{stage: -1, cond: -1}) // a placeholder that collects the entering edges
		in := int32(len(c.states) - 1)
		ends := c.once(s, conds, in)
		c.rank(in)
		edges := c.states[in].edges
		for _, x := range at {
			c.enter(x, edges, how, gap, conds, s.among != nil, i > 1)
		}
		round := s.most == 0 && i == least // the last unrolled repetition loops
		if round {
			for _, x := range ranked(ends, more) {
				c.enter(x, edges, s.inner, s.repeatGap, conds, s.among != nil, true)
			}
		}
		if i >= least {
			out = append(out, ranked(c.leave(s, conds, ends), less)...)
		}
		if round {
			break
		}
		at = ranked(ends, more)
	}
	c.again = nil
	for _, x := range out {
		for i := range c.states[x.state].edges {
			c.again = append(c.again, edgeAt{int(x.state), i})
		}
	}
	out = append(slices.Clip(skip), out...)
	if s.greedy && s.least != s.most && !c.preferred {
		for i := range out {
			if out[i].greedy == nil || out[i].greedy[len(out[i].greedy)-1].cond != conds.where {
				out[i].greedy = append(slices.Clip(out[i].greedy), greedyGuard{conds.where, -1})
			}
		}
	}
	return out
}

// ranked returns exits with rank appended to their sort keys.
func ranked(exits []exit, rank string) []exit {
	exits = slices.Clone(exits)
	for i := range exits {
		exits[i].rank += rank
	}
	return exits
}

// rank sorts the edges of a state by preference.
func (c *compiler[T]) rank(at int32) {
	edges := c.states[at].edges
	if c.preferred {
		slices.SortStableFunc(edges, func(a, b edge) int { return strings.Compare(a.rank, b.rank) })
	}
	for i := range edges {
		edges[i].rank = ""
	}
}

// canMiss reports whether a match can skip the stage without an event.
func (s *stage[T]) canMiss() bool { return s.optional || s.least == 0 || s.isEmpty() }

// isEmpty reports whether a group can match without an event.
func (s *stage[T]) isEmpty() bool {
	return slices.ContainsFunc(s.among, func(p Pattern[T]) bool {
		return !slices.ContainsFunc(p.stages, func(s stage[T]) bool { return !s.not && !s.canMiss() })
	})
}

// conditions holds the numbers of a stage's conditions, or -1 for none.
type conditions struct{ where, until, without int32 }

func (c *compiler[T]) conditionsOf(s *stage[T]) conditions {
	conds := conditions{where: -1, until: -1, without: -1}
	if s.among == nil {
		conds.where = c.condition(s.where)
	}
	if s.until.isSet() {
		conds.until = c.condition(s.until)
	}
	if s.without != nil {
		conds.without = c.condition(*s.without)
	}
	return conds
}

// leave returns the exits of a stage. For a greedy stage with Until, it also adds the marker of a [greedyGuard].
func (c *compiler[T]) leave(s *stage[T], conds conditions, ends []exit) []exit {
	if !s.greedy || conds.until < 0 || s.least == s.most || c.preferred {
		return ends
	}
	ends = slices.Clone(ends)
	for i := range ends {
		p := &c.states[ends[i].state]
		p.edges = append(p.edges, edge{to: toNone, how: free, until: []int32{conds.until}})
		ends[i].greedy = append(slices.Clip(ends[i].greedy), greedyGuard{conds.where, int32(len(p.edges) - 1)})
	}
	return ends
}

// enter connects the exit x to one repetition of a stage, by copying the repetition's entering edges to the state of x.
func (c *compiler[T]) enter(x exit, edges []edge, how contiguity, gap time.Duration, conds conditions, group, again bool) {
	if again && conds.without >= 0 {
		x.forbid(relaxed, conds.without)
	}
	if group && again {
		c.groups++
	}
	for _, w := range edges {
		if len(c.states[x.state].edges) > maxEdges { // compile reports the error
			return
		}
		if w.how == first {
			w.how = how
		}
		if ms := gap.Milliseconds(); ms > 0 && (w.gap == 0 || ms < w.gap) {
			w.gap = ms
		}
		if group && again {
			w.repeats = c.groups
		}
		w.rank = x.rank
		w.never = join(x.never, w.never)
		w.next = join(x.next, w.next)
		w.greedy = append(slices.Clip(x.greedy), w.greedy...)
		w.until = join(x.until, w.until)
		if until := conds.until; until >= 0 {
			if again {
				w.until = join(w.until, []int32{until})
			} else {
				w.taken = join(w.taken, []int32{until})
			}
		}
		c.states[x.state].edges = append(c.states[x.state].edges, w)
	}
}

func join(a, b []int32) []int32 {
	if len(a) == 0 {
		return b
	}
	return append(slices.Clip(a), b...)
}

// once compiles one repetition of a stage. It adds the edges that enter the repetition to the state whose index is the
// last argument.
func (c *compiler[T]) once(s *stage[T], conds conditions, in int32) []exit {
	if len(c.states) > c.maxStates {
		return nil
	}
	if s.among == nil {
		c.states = append(c.states, nfaState{stage: c.number[s.name], cond: conds.where})
		to := int32(len(c.states) - 1)
		c.states[in].edges = append(c.states[in].edges, edge{to: to, how: first, until: c.until})
		return []exit{{state: to}}
	}
	around := c.until
	if conds.until >= 0 {
		c.until = append(slices.Clip(c.until), conds.until)
	}
	var out []exit
	for i, p := range s.among {
		out = append(out, c.sequence(p.stages, ranked([]exit{{state: in}}, string(rune(i))), first)...)
	}
	c.until = around
	return slices.DeleteFunc(out, func(x exit) bool { return x.state == in }) // drop the exits that have accepted no event
}

// end lets matches end at the state of x: at once, or when its edge has stayed open long enough.
func (c *compiler[T]) end(x exit) {
	p := &c.states[x.state]
	if x.state == 0 {
		return // an empty match does not count
	}
	if len(x.never)+len(x.next) == 0 {
		if c.preferred {
			p.edges = append(p.edges, edge{to: toDone, rank: x.rank})
		} else {
			p.ends = true
		}
		return
	}
	if len(x.never) > 0 && c.within <= 0 {
		c.fail("the pattern can end with NotFollowedBy, and needs Within: without it the match would never complete")
		return
	}
	w := x.edge
	w.to, w.how = toEnd, free
	if len(w.never) == 0 {
		p.once |= 1 << len(p.edges)
	}
	p.edges = append(p.edges, w)
}
