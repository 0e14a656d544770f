// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	cmpdiff "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testkit/golden"
)

// A golden vector is a pattern and what Apache Flink's CEP library makes of events with it.
type vector struct {
	ID      string `json:"pattern_id"`
	Pattern struct {
		Stages []vStage
		Skip   struct {
			Strategy, Pattern string
			Throw             bool `json:"throw_on_miss"`
		}
		Within int64 `json:"within_ms"`
	}
	Steps []struct {
		Event     *vEvent
		Watermark *int64
	}
	Matches, Timeouts []vMatch
	Late              []json.RawMessage
	Error             *struct{ Message, At string }
}

type vEvent struct {
	ID, Kind, Key string
	Value         float64
	TS            int64
}

type vMatch struct {
	Match map[string][]string
	Key   string
	TS    int64
	Step  int `json:"after_step"`
}

type vStage struct {
	Contiguity, Name string
	Where, Until     json.RawMessage
	Group            []vStage
	Quantifier       *struct {
		Type     string
		Min, Max int
		Window   int64 `json:"window_ms"`
	}
	Optional, Greedy bool
	Inner            string
	Within           int64 `json:"within_ms"`
}

// pattern builds the pattern of a vector's stages.
func pattern(t *testing.T, stages []vStage) Pattern[vEvent] {
	t.Helper()
	var p Pattern[vEvent]
	for _, s := range stages {
		where := func(vEvent) bool { return true }
		group := []Pattern[vEvent]{}
		if s.Group != nil {
			group = append(group, pattern(t, s.Group))
		}
		switch {
		case s.Contiguity == "begin" && s.Group != nil:
			p = BeginGroup(group...)
		case s.Contiguity == "begin":
			p = Begin(s.Name, where)
		case s.Contiguity == "next" && s.Group != nil:
			p = p.NextGroup(group...)
		case s.Contiguity == "next":
			p = p.Next(s.Name, where)
		case s.Contiguity == "followedBy" && s.Group != nil:
			p = p.FollowedByGroup(group...)
		case s.Contiguity == "followedBy":
			p = p.FollowedBy(s.Name, where)
		case s.Contiguity == "followedByAny" && s.Group != nil:
			p = p.FollowedByAnyGroup(group...)
		case s.Contiguity == "followedByAny":
			p = p.FollowedByAny(s.Name, where)
		case s.Contiguity == "notNext":
			p = p.NotNext(s.Name, where)
		case s.Contiguity == "notFollowedBy":
			p = p.NotFollowedBy(s.Name, where)
		default:
			t.Fatalf("contiguity %q", s.Contiguity)
		}
		if s.Where != nil {
			p = p.With(vCondition(t, s.Where))
		}
		if q := s.Quantifier; q != nil {
			switch q.Type {
			case "times":
				p = p.Between(q.Min, cmp.Or(q.Max, q.Min))
			case "oneOrMore":
				p = p.OneOrMore()
			case "timesOrMore":
				p = p.AtLeast(q.Min)
			default:
				t.Fatalf("quantifier %q", q.Type)
			}
			if q.Window > 0 {
				p = p.WithinRepeats(time.Duration(q.Window) * time.Millisecond)
			}
		}
		if s.Optional {
			p = p.Optional()
		}
		if s.Greedy {
			p = p.Greedy()
		}
		switch s.Inner {
		case "consecutive":
			p = p.Consecutive()
		case "allowCombinations":
			p = p.Combinations()
		}
		if s.Until != nil {
			p = p.UntilSeen(vCondition(t, s.Until))
		}
		if s.Within > 0 {
			p = p.WithinPrevious(time.Duration(s.Within) * time.Millisecond)
		}
	}
	return p
}

// vCondition is a condition in the vectors' language.
func vCondition(t *testing.T, text json.RawMessage) func(vEvent, Match[vEvent]) bool {
	t.Helper()
	var tree any
	if err := json.Unmarshal(text, &tree); err != nil {
		t.Fatal(err)
	}
	return func(e vEvent, seen Match[vEvent]) bool { return holds(tree.(map[string]any), e, seen) }
}

func holds(c map[string]any, e vEvent, seen Match[vEvent]) bool {
	list := func(name string) []any { l, _ := c[name].([]any); return l }
	is := func(sub any) bool { return holds(sub.(map[string]any), e, seen) }
	switch {
	case c["true"] != nil:
		return true
	case c["and"] != nil:
		return !slices.ContainsFunc(list("and"), func(sub any) bool { return !is(sub) })
	case c["or"] != nil:
		return slices.ContainsFunc(list("or"), is)
	case c["not"] != nil:
		return !is(c["not"])
	case c["cmp"] != nil:
		l, ok1 := value(c["l"], e, seen)
		r, ok2 := value(c["r"], e, seen)
		return ok1 && ok2 && compare(c["cmp"].(string), l, r)
	}
	for op, constant := range c {
		if op != "field" {
			return compare(op, field(e, c["field"].(string)), constant)
		}
	}
	panic(fmt.Sprintf("condition %v", c))
}

func field(e vEvent, name string) any {
	switch name {
	case "kind":
		return e.Kind
	case "id":
		return e.ID
	case "key":
		return e.Key
	case "ts":
		return float64(e.TS)
	}
	return e.Value
}

func compare(op string, l, r any) bool {
	var d int
	if text, ok := l.(string); ok {
		d = strings.Compare(text, r.(string))
	} else {
		d = cmp.Compare(l.(float64), r.(float64))
	}
	return map[string]bool{"eq": d == 0, "ne": d != 0, "lt": d < 0, "le": d <= 0, "gt": d > 0, "ge": d >= 0}[op]
}

// value is that of an expression, false if it has none.
func value(x any, e vEvent, seen Match[vEvent]) (any, bool) {
	m, ok := x.(map[string]any)
	if !ok {
		return x, true
	}
	if m["add"] != nil {
		sum := 0.0
		for _, part := range m["add"].([]any) {
			v, ok := value(part, e, seen)
			if !ok {
				return nil, false
			}
			sum += v.(float64)
		}
		return sum, true
	}
	name, _ := m["field"].(string)
	if m["agg"] == nil {
		return field(e, name), true
	}
	var all []any
	for _, e := range seen.Of(m["stage"].(string)) {
		all = append(all, field(e, name))
	}
	switch m["agg"] {
	case "count":
		return float64(len(all)), true
	case "first":
		if len(all) > 0 {
			return all[0], true
		}
	case "last":
		if len(all) > 0 {
			return all[len(all)-1], true
		}
	default:
		sum, least, most := 0.0, math.Inf(1), math.Inf(-1)
		for _, v := range all {
			sum, least, most = sum+v.(float64), min(least, v.(float64)), max(most, v.(float64))
		}
		if m["agg"] == "sum" {
			return sum, true
		}
		if len(all) > 0 {
			return map[any]float64{"min": least, "max": most, "avg": sum / float64(len(all))}[m["agg"]], true
		}
	}
	return nil, false
}

// TestGoldenCEP holds patterns against vectors recorded from Apache Flink. GOLDEN_DIR names a
// folder with a folder "cep" of further ones.
func TestGoldenCEP(t *testing.T) {
	golden.Vectors(t, "cep", func(string) bool { return true }, func(t *testing.T, v *vector) { v.run(t) })
}

// wrong are patterns whose vectors show what Flink does not do, by its own definition. Their
// matches are judged by the naive matcher instead.
var wrong = map[string]string{
	"times_gap":        "the time between repetitions is not looked at for the last of them",
	"within_loop_gap":  "the time between repetitions is not looked at after OneOrMore",
	"within_prev_loop": "the time from the previous event is not looked at where the next event comes right after a repeated stage",
}

// judge compares matches with the definition.
func (v *vector) judge(t *testing.T, p Pattern[vEvent], matches []vMatch) {
	t.Helper()
	var events []vEvent
	for _, s := range v.Steps {
		if s.Event != nil {
			events = append(events, *s.Event)
		}
	}
	var got []string
	for _, m := range matches {
		var b strings.Builder
		for i, e := range events {
			for stage, ids := range m.Match {
				if slices.Contains(ids, e.ID) {
					fmt.Fprintf(&b, "%s%d ", stage, i)
				}
			}
		}
		got = append(got, b.String())
	}
	slices.Sort(got)
	if diff := cmpdiff.Diff(naive(p, events), got); diff != "" {
		t.Error(diff)
	}
}

// whole builds the pattern of a vector.
func (v *vector) whole(t *testing.T) Pattern[vEvent] {
	t.Helper()
	p := pattern(t, v.Pattern.Stages)
	if v.Pattern.Within > 0 {
		p = p.Within(time.Duration(v.Pattern.Within) * time.Millisecond)
	}
	s := map[string]Skip{
		"NO_SKIP": NoSkip, "SKIP_TO_NEXT": SkipToNext, "SKIP_PAST_LAST_EVENT": SkipPastLast,
		"SKIP_TO_FIRST": SkipToFirst(v.Pattern.Skip.Pattern), "SKIP_TO_LAST": SkipToLast(v.Pattern.Skip.Pattern),
	}[v.Pattern.Skip.Strategy]
	if v.Pattern.Skip.Throw {
		s = s.OrFail()
	}
	return p.Unbounded().AfterMatch(s)
}

func (v *vector) run(t *testing.T) {
	p := v.whole(t)
	m, err := compile("p", p)
	if v.Error != nil && v.Error.At == "pattern build/compile" {
		if err == nil {
			t.Errorf("the pattern is taken, want %s", v.Error.Message)
		}
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	matches, timeouts, failed := replay(m, v)
	if wrong[v.ID] != "" {
		v.judge(t, p, matches)
		return
	}
	if (failed != nil) != (v.Error != nil) {
		t.Errorf("ended with %v, want %v", failed, v.Error)
	}
	if diff := difference(v.Matches, matches, true); diff != "" {
		t.Errorf("matches:\n%s", diff)
	}
	v.compareTimeouts(t, v.Timeouts, timeouts)
}

func (v *vector) compareTimeouts(t *testing.T, want, timeouts []vMatch) {
	t.Helper()
	for _, s := range v.Pattern.Stages {
		if s.Within > 0 { // Flink notices it with the next event only
			for _, all := range [][]vMatch{want, timeouts} {
				for i := range all {
					all[i].TS, all[i].Step = 0, 0
				}
			}
			break
		}
	}
	if diff := difference(want, timeouts, false); diff != "" {
		t.Errorf("timeouts:\n%s", diff)
	}
}

// replay gives the events to the machine as Flink's operator does: in order of time when the
// watermark has passed them.
func replay(m *machine[vEvent], v *vector) (matches, timeouts []vMatch, err error) {
	s := newMatcher(m, &testCache[vEvent]{})
	all, waiting := map[string]partials[vEvent]{}, map[string][]vEvent{}
	watermark := int64(math.MinInt64)
	for i, step := range v.Steps {
		if e := step.Event; e != nil {
			if e.TS > watermark {
				waiting[e.Key] = append(waiting[e.Key], *e)
			}
			continue
		}
		watermark = *step.Watermark
		for _, key := range keysOf(all, waiting) {
			note := func(p partials[vEvent], err error) error {
				all[key] = p
				for _, r := range s.results {
					if found := shown(key, r, i); r.expired {
						timeouts = append(timeouts, found)
					} else {
						matches = append(matches, found)
					}
				}
				return err
			}
			slices.SortStableFunc(waiting[key], func(a, b vEvent) int { return cmp.Compare(a.TS, b.TS) })
			for len(waiting[key]) > 0 && waiting[key][0].TS <= watermark {
				e := waiting[key][0]
				waiting[key] = waiting[key][1:]
				if err := note(expires(s, all[key], e.TS)); err != nil {
					return matches, timeouts, err
				}
				if err := note(takes(s, all[key], e, e.TS)); err != nil {
					return matches, timeouts, err
				}
			}
			if err := note(expires(s, all[key], watermark)); err != nil {
				return matches, timeouts, err
			}
		}
	}
	return matches, timeouts, nil
}

// shown is a result as the vectors have it.
func shown(key string, r result[vEvent], step int) vMatch {
	v := vMatch{Match: map[string][]string{}, Key: key, TS: r.time, Step: step}
	for stage, e := range (Match[vEvent]{r.names, r.node}).All() {
		v.Match[stage] = append(v.Match[stage], e.ID)
	}
	return v
}

func keysOf(all map[string]partials[vEvent], waiting map[string][]vEvent) []string {
	var keys []string
	for k := range waiting {
		keys = append(keys, k)
	}
	for k := range all {
		if !slices.Contains(keys, k) {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	return keys
}

// difference compares results by key and step, where several can come in any order.
func difference(want, got []vMatch, twice bool) string {
	text := func(all []vMatch) []string {
		var lines []string
		for _, m := range all {
			b, _ := json.Marshal(m.Match)
			lines = append(lines, fmt.Sprintf("%s %s at %d, step %d", m.Key, b, m.TS, m.Step))
		}
		slices.Sort(lines)
		if !twice {
			lines = slices.Compact(lines)
		}
		return lines
	}
	w, g := text(want), text(got)
	var diff strings.Builder
	for _, line := range w {
		if i := slices.Index(g, line); i >= 0 {
			g = slices.Delete(g, i, i+1)
		} else {
			fmt.Fprintln(&diff, "-", line)
		}
	}
	for _, line := range g {
		fmt.Fprintln(&diff, "+", line)
	}
	return diff.String()
}
