// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

var packedEvents, _ = serde.For[vEvent]()

func fixedSource(m *machine[vEvent], drop bool) *patternSource[vEvent] {
	return &patternSource[vEvent]{fixed: []*machine[vEvent]{m}, drop: drop}
}

// writeAndRead encodes a key's row and decodes it.
func writeAndRead(t *testing.T, m *machine[vEvent], p partials[vEvent]) partials[vEvent] {
	t.Helper()
	s := rowValues(packedEvents, fixedSource(m, false), "test")
	b, err := s.Append(nil, &row[vEvent]{timer: 7, patterns: []partials[vEvent]{p}})
	if err != nil {
		t.Fatal(err)
	}
	r, err := s.Decode(b)
	if err != nil || r.timer != 7 {
		t.Fatalf("timer %d, %v", r.timer, err)
	}
	again, err := s.Append(nil, r)
	if err != nil || !bytes.Equal(b, again) {
		t.Fatalf("written again it is other bytes, %v", err)
	}
	return r.patterns[0]
}

// Partial matches that are written and read between two events go on as if they had stayed.
func TestPartialMatchesOutliveTheirEncoding(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 300) {
		r := &random{Rand: rand.New(rand.NewPCG(seed, 2))}
		p := Pattern[vEvent]{stages: r.stages(1, 3), skip: []Skip{NoSkip, SkipToNext, SkipPastLast}[r.IntN(3)]}
		m, err := compile("p", p)
		if err != nil {
			continue
		}
		kept, moved := newMatcher(m, &testCache[vEvent]{}), newMatcher(m, &testCache[vEvent]{})
		var a, b partials[vEvent]
		for _, e := range r.events(6) {
			if a, err = takes(kept, a, e, e.TS); err != nil {
				t.Fatal(err)
			}
			if b, err = takes(moved, b, e, e.TS); err != nil {
				t.Fatal(err)
			}
			if !b.isNothing() { // which has no row
				b = writeAndRead(t, m, b)
			}
			if len(a.open) != len(b.open) || len(a.done) != len(b.done) || len(kept.results) != len(moved.results) {
				t.Fatalf("seed %d: %d open, %d done, %d results; want %d, %d, %d", seed,
					len(b.open), len(b.done), len(moved.results), len(a.open), len(a.done), len(kept.results))
			}
		}
	}
}

func TestPartialMatchesOfAnotherPatternAreRefusedOrDropped(t *testing.T) {
	is := func(kind string) func(vEvent) bool { return func(e vEvent) bool { return e.Kind == kind } }
	old, _ := compile("p", Begin("a", is("a")).FollowedBy("b", is("b")))
	changed, _ := compile("p", Begin("a", is("a")).FollowedBy("c", is("b")))
	state, err := takes(newMatcher(old, &testCache[vEvent]{}), partials[vEvent]{}, vEvent{Kind: "a"}, 1)
	if err != nil {
		t.Fatal(err)
	}
	b, err := rowValues(packedEvents, fixedSource(old, false), "test").Append(nil, &row[vEvent]{patterns: []partials[vEvent]{state}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := rowValues(packedEvents, fixedSource(changed, false), "test").Decode(b); err == nil {
		t.Error("partial matches of another pattern are taken")
	}
	if r, err := rowValues(packedEvents, fixedSource(changed, true), "test").Decode(b); err != nil || len(r.patterns) > 0 {
		t.Errorf("%d partial matches are left, %v", len(r.patterns), err)
	}
}

func FuzzRowValues(f *testing.F) {
	is := func(kind string) func(vEvent) bool { return func(e vEvent) bool { return e.Kind == kind } }
	m, err := compile("p", Begin("a", is("a")).OneOrMore().FollowedBy("b", is("b")).AfterMatch(SkipPastLast))
	if err != nil {
		f.Fatal(err)
	}
	s := rowValues(packedEvents, fixedSource(m, false), "test")
	step, state := newMatcher(m, &testCache[vEvent]{}), partials[vEvent]{}
	for i, kind := range []string{"a", "a", "b", "a"} {
		if state, err = takes(step, state, vEvent{Kind: kind}, int64(i)); err != nil {
			f.Fatal(err)
		}
		b, err := s.Append(nil, &row[vEvent]{patterns: []partials[vEvent]{state}})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := s.Decode(b)
		if err != nil || r == nil || len(r.patterns) == 0 {
			return
		}
		if _, err := s.Append(nil, r); err != nil {
			t.Errorf("what was read cannot be written: %v", err)
		}
		next, err := takes(newMatcher(m, &testCache[vEvent]{}), r.patterns[0], vEvent{Kind: "b"}, r.last)
		if err == nil && len(next.open) == 0 {
			t.Error("nothing begins any more")
		}
	})
}
