// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit"
)

// The naive matcher follows the definition: it writes the pattern out in every way as a line of
// single events, and tries every choice of events for each line. It knows no places and no state.

// A want is one event of a line, with what may lie between it and the one before.
type want struct {
	path        string // says which repetition of which stage it is
	stage       string
	cond        condition[vEvent]
	how         contiguity
	gap         int64
	never, next []condition[vEvent]
	until       []condition[vEvent]
	taken       []condition[vEvent]
	spare       []condition[vEvent]
	heads       []want // of the group before, which could be repeated first
}

// A line is the wants so far, and what is not to come before the next one.
type line struct {
	wants       []want
	never, next []condition[vEvent]
	spare       []condition[vEvent]
	heads       []want
}

func (l line) with(more line) line {
	wants := slices.Clone(l.wants)
	for i, w := range more.wants {
		if i == 0 {
			w.never, w.next = slices.Concat(l.never, w.never), slices.Concat(l.next, w.next)
			w.spare, w.heads = slices.Concat(l.spare, w.spare), slices.Concat(l.heads, w.heads)
		}
		wants = append(wants, w)
	}
	return line{wants: wants, never: more.never, next: more.next, spare: more.spare, heads: more.heads}
}

func (l line) paths(n int) string {
	var b strings.Builder
	for _, w := range l.wants[:n] {
		b.WriteString(w.path)
	}
	return b.String()
}

// lines are all that a sequence can be written out to, with at most room events.
func lines(stages []stage[vEvent], how contiguity, path string, room int) []line {
	all := []line{{}}
	for i, s := range stages {
		if s.how == first {
			s.how = how
		}
		if s.not {
			for j := range all {
				if s.how == strict {
					all[j].next = append(slices.Clip(all[j].next), s.where)
				} else {
					all[j].never = append(slices.Clip(all[j].never), s.where)
				}
			}
			continue
		}
		if s.isEmpty() {
			s.optional, s.least = true, 1
		}
		options := repeated(s, fmt.Sprintf("%s%d", path, i), room)
		var never, next []condition[vEvent] // what may not follow the stage may not come once it may be over
		for _, n := range stages[i+1:] {
			if !n.not {
				break
			}
			if n.how == strict {
				next = append(next, n.where)
			} else {
				never = append(never, n.where)
			}
		}
		over := map[string]bool{}
		for _, o := range options {
			over[o.paths(len(o.wants))] = true
		}
		var longer []line
		for _, l := range all {
			if s.optional || s.least == 0 {
				skipped := l
				if s.greedy {
					skipped.spare = append(slices.Clip(l.spare), s.where)
				}
				longer = append(longer, skipped)
			}
			for _, o := range options {
				if len(l.wants)+len(o.wants) > room {
					continue
				}
				o.wants = slices.Clone(o.wants)
				for k := 1; k < len(o.wants); k++ {
					if over[o.paths(k)] {
						w := &o.wants[k]
						w.never, w.next = slices.Concat(w.never, never), slices.Concat(w.next, next)
					}
				}
				o.heads = slices.Clone(o.heads)
				for k := range o.heads {
					h := &o.heads[k]
					h.never, h.next = slices.Concat(h.never, never), slices.Concat(h.next, next)
				}
				longer = append(longer, l.with(o))
			}
		}
		all = longer
	}
	return all
}

// repeated are the lines of all repetitions of a stage.
func repeated(s stage[vEvent], path string, room int) []line {
	var all []line
	at := []line{{}}
	for i := 1; (s.most == 0 || i <= s.most) && i <= room && len(at) > 0; i++ {
		copies := once(s, i, path, room)
		var next []line
		for _, l := range at {
			for _, c := range copies {
				if len(l.wants)+len(c.wants) <= room {
					joined := l.with(c)
					next = append(next, joined)
				}
			}
		}
		at = next
		if i < max(s.least, 1) {
			continue
		}
		for _, l := range at {
			if s.greedy && s.least != s.most {
				l.spare = append(slices.Clip(l.spare), s.where)
			}
			if s.among != nil && (s.most == 0 || i < s.most) {
				for _, c := range once(s, i+1, path, room) {
					l.heads = append(slices.Clip(l.heads), line{never: l.never, next: l.next, spare: l.spare}.with(c).wants[0])
				}
			}
			all = append(all, l)
		}
	}
	return all
}

// once are the lines of one repetition.
func once(s stage[vEvent], i int, path string, room int) []line {
	how, gap := s.how, s.gap
	if i > 1 {
		how, gap = s.inner, s.repeatGap
	}
	var all []line
	if s.among == nil {
		all = []line{{wants: []want{{path: fmt.Sprintf("%s.%d/", path, i), stage: s.name, cond: s.where, how: how}}}}
	}
	for a, p := range s.among {
		for _, l := range lines(p.stages, how, fmt.Sprintf("%s.%d.%d/", path, i, a), room) {
			if len(l.wants) > 0 {
				all = append(all, l)
			}
		}
	}
	for j := range all {
		l := &all[j]
		l.wants = slices.Clone(l.wants)
		if ms := gap.Milliseconds(); ms > 0 && (l.wants[0].gap == 0 || ms < l.wants[0].gap) {
			l.wants[0].gap = ms
		}
		if s.without != nil && i > 1 {
			l.wants[0].never = append(slices.Clip(l.wants[0].never), *s.without)
		}
		if !s.until.isSet() {
			continue
		}
		for k := range l.wants {
			w := &l.wants[k]
			if s.among == nil && i == 1 {
				w.taken = append(slices.Clip(w.taken), s.until)
			} else {
				w.until = append(slices.Clip(w.until), s.until)
			}
		}
	}
	return all
}

// met evaluates a condition that does not ask for the events before.
func met(c condition[vEvent], e vEvent) bool {
	return alone(c, e) && (c.seen == nil || c.seen(e, Match[vEvent]{}))
}

// alone evaluates what a condition asks of the event alone.
func alone(c condition[vEvent], e vEvent) bool {
	return !slices.ContainsFunc(c.alone, func(t *test[vEvent]) bool { return !t.met(e) })
}

// takes has a step go on with an event.
func takes(s *matcher[vEvent], p partials[vEvent], e vEvent, time int64) (partials[vEvent], error) {
	s.cache.at(e)
	err := s.take(&p, time)
	return s.partials, err
}

// expires gives what is left of partial matches at a time.
func expires(s *matcher[vEvent], p partials[vEvent], now int64) (partials[vEvent], error) {
	err := s.expire(&p, now)
	return s.partials, err
}

// naive lists the matches of a pattern without a skip strategy, each once.
func naive(p Pattern[vEvent], events []vEvent) []string {
	found := map[string]bool{}
	within := p.within.Milliseconds()
	meets := func(conds []condition[vEvent], e vEvent) bool {
		return slices.ContainsFunc(conds, func(c condition[vEvent]) bool { return met(c, e) })
	}
	// closed reports whether an event at i ends the way to w from the event at from.
	closed := func(w *want, from, i int) bool {
		e := events[i]
		return w.gap > 0 && e.TS-events[from].TS >= w.gap || i == from+1 && meets(w.next, e) || meets(w.until, e) || meets(w.spare, e)
	}
	// passes reports whether the event at i may lie between.
	passes := func(w *want, from, i int) bool {
		e := events[i]
		return !closed(w, from, i) && w.how != strict && (w.how != relaxed || !met(w.cond, e)) && !meets(w.never, e)
	}
	// waits reports whether a group can still be repeated after the events up to one.
	waits := func(heads []want, from, to int) bool {
		return slices.ContainsFunc(heads, func(h want) bool {
			for i := from + 1; i <= to; i++ {
				if !passes(&h, from, i) {
					return false
				}
			}
			return true
		})
	}
	fits := func(w *want, from, i int) bool {
		e := events[i]
		if !met(w.cond, e) || meets(w.taken, e) {
			return false
		}
		if from < 0 {
			return !meets(w.until, e)
		}
		for begin := from + 1; begin <= i; begin++ { // where the wait for w begins: the group could be repeated before
			ok := !closed(w, from, i)
			for j := begin; j < i && ok; j++ {
				ok = passes(w, from, j)
			}
			if ok {
				return true
			}
			if begin == from+1 && meets(w.next, events[begin]) || meets(w.never, events[begin]) {
				return false
			}
			if begin == i || !waits(w.heads, from, begin) {
				return false
			}
		}
		return false
	}
	// ends reports whether a match may end with the event at last: what is not to come does not.
	ends := func(l *line, begin, last int) bool {
		inTime := func(i int) bool { return within == 0 || events[i].TS-events[begin].TS < within }
		if len(l.next) > 0 {
			if last+1 == len(events) || !inTime(last+1) {
				return len(l.never) > 0
			}
			if e := events[last+1]; meets(l.next, e) || len(l.never) == 0 && meets(l.spare, e) {
				return false
			}
		}
		if len(l.never) == 0 {
			return true
		}
		for from := last + 1; ; from++ { // where the wait begins, as in fits
			ok := true
			for i := last + 1; i < len(events) && inTime(i); i++ {
				ok = ok && !meets(l.never, events[i]) && (i < from || !meets(l.spare, events[i]))
			}
			if ok {
				return true
			}
			if from == len(events) || !inTime(from) || !waits(l.heads, last, from) {
				return false
			}
		}
	}
	var choose func(l *line, chosen []int)
	choose = func(l *line, chosen []int) {
		k, from := len(chosen), -1
		if k > 0 {
			from = chosen[k-1]
		}
		if k == len(l.wants) {
			if !ends(l, chosen[0], from) {
				return
			}
			var b strings.Builder
			for i, w := range l.wants {
				fmt.Fprintf(&b, "%s%d ", w.stage, chosen[i])
			}
			found[b.String()] = true
			return
		}
		for i := from + 1; i < len(events); i++ {
			if within > 0 && k > 0 && events[i].TS-events[chosen[0]].TS >= within {
				break
			}
			if fits(&l.wants[k], from, i) {
				choose(l, append(slices.Clip(chosen), i))
			}
		}
	}
	for _, l := range lines(p.stages, first, "", len(events)) {
		if len(l.wants) > 0 {
			choose(&l, nil)
		}
	}
	var all []string
	for m := range found {
		all = append(all, m)
	}
	slices.Sort(all)
	return all
}

// matchesOf runs the machine over events.
func matchesOf(t *testing.T, p Pattern[vEvent], events []vEvent) []string {
	t.Helper()
	m, err := compile("p", p)
	if err != nil {
		t.Fatal(err)
	}
	s, state := newMatcher(m, &testCache[vEvent]{}), partials[vEvent]{}
	var all []string
	note := func(p partials[vEvent], err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		state = p
		for _, r := range s.results {
			if r.expired {
				continue
			}
			var nodes []*node[vEvent]
			for n := r.node; n != nil; n = n.before {
				nodes = append(nodes, n)
			}
			var b strings.Builder
			for _, n := range slices.Backward(nodes) {
				fmt.Fprintf(&b, "%s%d ", m.stages[n.stage], n.number)
			}
			all = append(all, b.String())
		}
	}
	for _, e := range events {
		note(expires(s, state, e.TS))
		note(takes(s, state, e, e.TS))
	}
	note(expires(s, state, math.MaxInt64/2))
	return all
}

// random makes patterns.
type random struct {
	*rand.Rand
	names int
}

func (r *random) where() func(vEvent) bool {
	kinds := "abc"[r.IntN(3):]
	kinds = kinds[:1+r.IntN(len(kinds))]
	return func(e vEvent) bool { return strings.Contains(kinds, e.Kind) }
}

func (r *random) stages(depth, most int) []stage[vEvent] {
	var all []stage[vEvent]
	for i := range 1 + r.IntN(most) {
		s := stage[vEvent]{how: contiguity(1 + r.IntN(3)), least: 1, most: 1, inner: contiguity(1 + r.IntN(3))}
		if i == 0 {
			s.how = first
		}
		r.names++
		s.name = string(rune('A' + r.names%26))
		s.where = when(r.where())
		if i > 0 && r.IntN(5) == 0 {
			s.not, s.how = true, contiguity(1+r.IntN(2))
			all = append(all, s)
			continue
		}
		if depth > 0 && r.IntN(4) == 0 {
			s.name, s.where = "", condition[vEvent]{}
			for range 1 + r.IntN(2) {
				s.among = append(s.among, Pattern[vEvent]{stages: r.stages(depth-1, 2)})
			}
		}
		switch r.IntN(6) {
		case 0:
			s.most = 0
		case 1:
			s.least, s.most = r.IntN(2), 2
		case 2:
			s.least, s.most = 2, 0
		}
		s.optional = r.IntN(5) == 0
		if s.most != 1 && s.among == nil && r.IntN(5) == 0 {
			s.greedy = true
		} else if s.most == 0 && r.IntN(4) == 0 {
			s.until = when(r.where())
		}
		if r.IntN(8) == 0 {
			s.gap = 3 * time.Millisecond
		}
		if r.IntN(8) == 0 {
			s.repeatGap = 3 * time.Millisecond
		}
		if s.most != 1 && r.IntN(4) == 0 {
			s.without = new(when(r.where()))
		}
		all = append(all, s)
	}
	return all
}

func (r *random) events(n int) []vEvent {
	var all []vEvent
	now := int64(1000)
	for range n {
		all = append(all, vEvent{Kind: "abc"[r.IntN(3):][:1], TS: now})
		now += int64(r.IntN(3))
	}
	return all
}

func TestMatchesAreThoseOfTheDefinition(t *testing.T) {
	compared, seeds := 0, uint64(2_000)
	if testkit.Long() {
		seeds = 100_000
	}
	for _, seed := range testkit.Seeds(t, seeds) {
		r := &random{Rand: rand.New(rand.NewPCG(seed, 1))}
		p := Pattern[vEvent]{stages: r.stages(1, 3), unbounded: true}
		if r.IntN(2) == 0 {
			p.within = time.Duration(2+r.IntN(6)) * time.Millisecond
		}
		if _, err := compile("p", p); err != nil {
			continue
		}
		events := r.events(1 + r.IntN(6))
		want, got := naive(p, events), matchesOf(t, p, events)
		slices.Sort(got)
		if got = slices.Compact(got); !slices.Equal(want, got) {
			t.Fatalf("seed %d: %s within %v on %s:\nmissing %q\nsurplus %q", seed, describeStages(p.stages), p.within, describeEvents(events), less(want, got), less(got, want))
		}
		if len(want) > 0 {
			compared++
		}
	}
	if compared < 500 {
		t.Errorf("only %d patterns had matches", compared)
	}
}

func less(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) })
}

func describeEvents(events []vEvent) string {
	var b strings.Builder
	for _, e := range events {
		fmt.Fprintf(&b, "%s@%d ", e.Kind, e.TS-1000)
	}
	return b.String()
}

func describeStages(stages []stage[vEvent]) string {
	var b strings.Builder
	for _, s := range stages {
		kinds := ""
		for _, k := range "abc" {
			if len(s.where.alone) > 0 && alone(s.where, vEvent{Kind: string(k)}) {
				kinds += string(k)
			}
		}
		fmt.Fprintf(&b, "%s%s[%s]", []string{"", " next ", " ~ ", " ~~ "}[s.how], s.name, kinds)
		for _, p := range s.among {
			fmt.Fprintf(&b, "(%s)", describeStages(p.stages))
		}
		if s.not {
			b.WriteString("!")
		}
		fmt.Fprintf(&b, "{%d,%d inner %d opt %v greedy %v until %v gaps %v %v}", s.least, s.most, s.inner, s.optional, s.greedy, s.until.isSet(), s.gap, s.repeatGap)
	}
	return b.String()
}
