// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit"
)

// prices are events whose kind says how the value compares with the one before.
func prices(values ...float64) []vEvent {
	var all []vEvent
	for i, v := range values {
		e := vEvent{Value: v, TS: int64(1000 + i)}
		switch {
		case i == 0:
		case v < values[i-1]:
			e.Kind = "<"
		case v > values[i-1]:
			e.Kind = ">"
		default:
			e.Kind = "="
		}
		all = append(all, e)
	}
	return all
}

// The matches are those that Trino's tests of MATCH_RECOGNIZE (trinodb/trino, TestRowPatternMatching)
// have for the same rows.
func TestPreferredMatchesAreThoseOfSQL(t *testing.T) {
	value := func(of string) Condition[vEvent] {
		return IfSeen(func(e vEvent, m Match[vEvent]) bool {
			last, ok := m.Last(of)
			return ok && last.Value == e.Value
		})
	}
	conditions := Conditions[vEvent]{
		"fell": If(kind("<")), "rose": If(kind(">")), "same": If(kind("=")), "as-A": value("A"), "as-B": value("B"),
		"sank": If(func(e vEvent) bool { return e.Kind == "<" || e.Kind == "=" }),
	}
	long, short := prices(90, 80, 70, 80, 90, 50, 40, 60), prices(90, 80, 70, 70)
	for _, tt := range []struct {
		events []vEvent
		text   string
		want   []string
	}{
		{long, "A:_, B:fell+ consecutive greedy, C:rose+ consecutive greedy", []string{"A0 B1 B2 C3 C4 ", "A5 B6 C7 "}},
		{long, "A:_, C:rose{2,3} consecutive greedy, B:fell{2,3} consecutive greedy", []string{"A2 C3 C4 B5 B6 "}},
		{short, "A:_, B:fell, C:same", []string{"A1 B2 C3 "}},
		{short, "(B:fell | C:sank | A:_)", []string{"A0 ", "B1 ", "B2 ", "C3 "}},
		{short, "(A:_ | A2:_, B:fell)", []string{"A0 ", "A1 ", "A2 ", "A3 "}},
		{short, "B:sank+ consecutive greedy", []string{"B1 B2 B3 "}},
		{short, "B:sank+ consecutive", []string{"B1 ", "B2 ", "B3 "}},
		{short, "B:sank{2,} consecutive greedy", []string{"B1 B2 B3 "}},
		{short, "B:sank{2,} consecutive", []string{"B1 B2 "}},
		{short, "B:sank{5,} consecutive greedy", nil},
		{short, "B:sank{1,5} consecutive greedy", []string{"B1 B2 B3 "}},
		{short, "B:sank{1,5} consecutive", []string{"B1 ", "B2 ", "B3 "}},
		{short, "B:sank{2}  consecutive", []string{"B1 B2 "}},
		{prices(1, 1), "(A:_ | B:_)* consecutive greedy, X:as-A", []string{"A0 X1 "}},
		{prices(1, 1), "(A:_ | B:_)* consecutive greedy, X:as-B", []string{"B0 X1 "}},
	} {
		p, err := Parse(tt.text+" within 1m preferred", conditions)
		if err != nil {
			t.Errorf("%v", err)
			continue
		}
		if got := matchesOf(t, p, tt.events); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %q, want %q", p, got, tt.want)
		}
	}
}

// A search follows the definition: it tries the choices that a pattern leaves in the order in which
// it prefers them, for each event that can begin a match.
type search struct {
	events []vEvent
	within int64
	begin  int
}

// An entry is what has to hold of the way to the next event.
type entry struct {
	gap                       int64
	never, next, until, taken []condition[vEvent]
}

type found3 func(e entry, last int, path string) bool

func meetsAny(conds []condition[vEvent], e vEvent) bool {
	return slices.ContainsFunc(conds, func(c condition[vEvent]) bool { return met(c, e) })
}

func (s *search) sequence(stages []stage[vEvent], how contiguity, e entry, last int, path string, then found3) bool {
	if len(stages) == 0 {
		return then(e, last, path)
	}
	st := stages[0]
	if st.how == first {
		st.how = how
	}
	rest := func(e entry, last int, path string) bool { return s.sequence(stages[1:], how, e, last, path, then) }
	if st.not {
		if st.how == strict {
			e.next = append(slices.Clip(e.next), st.where)
		} else {
			e.never = append(slices.Clip(e.never), st.where)
		}
		return rest(e, last, path)
	}
	if st.isEmpty() {
		st.optional, st.least = true, 1
	}
	return s.repeat(&st, 0, e, last, path, rest)
}

func (s *search) repeat(st *stage[vEvent], n int, e entry, last int, path string, then found3) bool {
	more := func() bool {
		if st.most > 0 && n >= st.most {
			return false
		}
		e, how, gap := e, st.how, st.gap
		if n > 0 {
			how, gap = st.inner, st.repeatGap
		}
		if ms := gap.Milliseconds(); ms > 0 && (e.gap == 0 || ms < e.gap) {
			e.gap = ms
		}
		if st.without != nil && n > 0 {
			e.never = append(slices.Clip(e.never), *st.without)
		}
		if st.until.isSet() {
			if n == 0 {
				e.taken = append(slices.Clip(e.taken), st.until)
			} else {
				e.until = append(slices.Clip(e.until), st.until)
			}
		}
		again := func(e entry, now int, path string) bool { return now > last && s.repeat(st, n+1, e, now, path, then) }
		if st.among == nil {
			return s.take(st, how, e, last, path, again)
		}
		return slices.ContainsFunc(st.among, func(p Pattern[vEvent]) bool { return s.sequence(p.stages, how, e, last, path, again) })
	}
	if n == 0 && !st.canMiss() || n > 0 && n < st.least {
		return more()
	}
	leave := func() bool { return then(e, last, path) }
	if st.greedy || n == 0 && st.optional {
		return more() || leave()
	}
	return leave() || more()
}

// take tries the events that a stage can take.
func (s *search) take(st *stage[vEvent], how contiguity, e entry, last int, path string, then found3) bool {
	if last < 0 {
		ev := s.events[s.begin]
		return met(st.where, ev) && !meetsAny(e.taken, ev) && !meetsAny(e.until, ev) && then(entry{}, s.begin, fmt.Sprintf("%s%d ", st.name, s.begin))
	}
	for i := last + 1; i < len(s.events); i++ {
		ev := s.events[i]
		if ev.TS-s.events[s.begin].TS >= s.within || e.gap > 0 && ev.TS-s.events[last].TS >= e.gap || i == last+1 && meetsAny(e.next, ev) || meetsAny(e.until, ev) {
			return false
		}
		takes := met(st.where, ev)
		if takes && !meetsAny(e.taken, ev) && then(entry{}, i, fmt.Sprintf("%s%s%d ", path, st.name, i)) {
			return true
		}
		if how == strict || how == relaxed && takes || meetsAny(e.never, ev) {
			return false
		}
	}
	return false
}

// ends reports whether what may not follow the last event does not.
func (s *search) ends(e entry, last int) bool {
	for i := last + 1; i < len(s.events) && s.events[i].TS-s.events[s.begin].TS < s.within; i++ {
		if i == last+1 && meetsAny(e.next, s.events[i]) || meetsAny(e.never, s.events[i]) {
			return false
		}
		if len(e.never) == 0 {
			return true
		}
	}
	return len(e.never) > 0 || len(e.next) == 0
}

func TestPreferredMatchesAreTheFirstOfTheDefinition(t *testing.T) {
	compared, seeds := 0, uint64(5_000)
	if testkit.Long() {
		seeds = 200_000
	}
	for _, seed := range testkit.Seeds(t, seeds) {
		r := &random{Rand: rand.New(rand.NewPCG(seed, 3))}
		p := Pattern[vEvent]{stages: plain(r.stages(1, 3)), within: time.Duration(2+r.IntN(8)) * time.Millisecond}.Preferred()
		if r.IntN(2) == 0 {
			p = p.AfterMatch(SkipToNext)
		}
		if _, err := compile("p", p); err != nil {
			continue
		}
		events := r.events(1 + r.IntN(8))
		s := &search{events: events, within: p.within.Milliseconds()}
		var want []string
		for s.begin = 0; s.begin < len(events); s.begin++ {
			s.sequence(p.stages, first, entry{}, -1, "", func(e entry, last int, path string) bool {
				if last < 0 || !s.ends(e, last) {
					return false
				}
				want = append(want, path)
				if p.skip == NoSkip {
					s.begin = last
				}
				return true
			})
		}
		if got := matchesOf(t, p, events); !slices.Equal(want, got) {
			t.Fatalf("seed %d: %s on %s: got %q, want %q", seed, p, describeEvents(events), got, want)
		}
		if len(want) > 0 {
			compared++
		}
	}
	if compared < 500 {
		t.Errorf("only %d patterns had matches", compared)
	}
}

// plain leaves out what [Pattern.Preferred] has as without it, and the search does not know: what
// may not come behind a stage that can be repeated, and the end of repeated groups.
func plain(stages []stage[vEvent]) []stage[vEvent] {
	var all []stage[vEvent]
	for _, s := range stages {
		if s.not && (len(all) == 0 || all[len(all)-1].least != 1 || all[len(all)-1].most != 1 || all[len(all)-1].among != nil) {
			continue
		}
		if s.among != nil {
			s.until = condition[vEvent]{}
			for i := range s.among {
				s.among[i].stages = plain(s.among[i].stages)
			}
		}
		all = append(all, s)
	}
	return all
}

func TestPreferredMatchesOfAGreatChoiceTakeLittleMemory(t *testing.T) {
	p := Begin("a", kind("a")).OneOrMore().Combinations().Greedy().FollowedByAny("b", kind("a")).OneOrMore().Combinations().FollowedBy("c", kind("c")).Within(time.Hour).Preferred()
	m, err := compile("p", p)
	if err != nil {
		t.Fatal(err)
	}
	s, state := newMatcher(m, &testCache[vEvent]{}), partials[vEvent]{}
	for i := range 200 {
		if state, err = takes(s, state, vEvent{Kind: "a"}, int64(i)); err != nil {
			t.Fatal(err)
		}
		if len(state.open) > 10*(i+1)+1 {
			t.Fatalf("after %d events there are %d partial matches", i+1, len(state.open))
		}
	}
}

func TestTextsOfPreferredPatterns(t *testing.T) {
	if got := Begin("a", kind("a")).Within(time.Minute).Preferred().String(); !strings.HasSuffix(got, " preferred") {
		t.Errorf("the text is %s", got)
	}
}
