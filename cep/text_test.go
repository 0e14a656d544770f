// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit"
)

func kind(k string) func(vEvent) bool { return func(e vEvent) bool { return e.Kind == k } }

func TestTextsAreThePatternsThatTheyName(t *testing.T) {
	a, b, c := kind("a"), kind("b"), kind("c")
	later := func(e vEvent, m Match[vEvent]) bool { return e.TS > m.Begin().UnixMilli() }
	conditions := Conditions[vEvent]{"a": If(a), "b": If(b), "c": If(c), "later": IfSeen(later), "not yet": If(c)}
	for text, want := range map[string]Pattern[vEvent]{
		"a, b -> c":           Begin("a", a).Next("b", b).FollowedBy("c", c),
		"a ->> b, !c":         Begin("a", a).FollowedByAny("b", b).NotNext("c", c),
		"a{3} -> !b -> c":     Begin("a", a).Times(3).NotFollowedBy("b", b).FollowedBy("c", c),
		"a{2,} -> b{2,4}":     Begin("a", a).AtLeast(2).FollowedBy("b", b).Between(2, 4),
		"a+ greedy -> b*":     Begin("a", a).OneOrMore().Greedy().FollowedBy("b", b).AtLeast(0),
		"a -> b? -> c":        Begin("a", a).FollowedBy("b", b).Optional().FollowedBy("c", c),
		"a -> b{2} optional":  Begin("a", a).FollowedBy("b", b).Times(2).Optional(),
		"first:a -> second:a": Begin("first", a).FollowedBy("second", a),
		"a -> b & later":      Begin("a", a).FollowedBy("b", b).With(later),
		"a -> all:_":          Begin("a", a).FollowedBy("all", nil),
		"a -> \"not yet\"":    Begin("a", a).FollowedBy("not yet", c),
		"a+ consecutive until b gap 5s repeats 1m30s":         Begin("a", a).OneOrMore().Consecutive().Until(b).WithinPrevious(5 * time.Second).WithinRepeats(90 * time.Second),
		"a+ combinations until later within 10m unbounded":    Begin("a", a).OneOrMore().Combinations().UntilSeen(later).Within(10 * time.Minute).Unbounded(),
		"(a -> b){2} -> (a | b -> c)":                         BeginGroup(Begin("a", a).FollowedBy("b", b)).Times(2).FollowedByGroup(Begin("a2", a), Begin("b2", b).FollowedBy("c", c)),
		"a -> b within 1h skip past last":                     Begin("a", a).FollowedBy("b", b).Within(time.Hour).AfterMatch(SkipPastLast),
		"a -> b within 1ms500µs skip to next":                 Begin("a", a).FollowedBy("b", b).Within(1500 * time.Microsecond).AfterMatch(SkipToNext),
		"a -> b within 1h0m5s skip to last b or fail":         Begin("a", a).FollowedBy("b", b).Within(time.Hour + 5*time.Second).AfterMatch(SkipToLast("b").OrFail()),
		"a ->\n\t(b, c) optional\n within 1h skip to first a": Begin("a", a).FollowedByGroup(Begin("b", b).Next("c", c)).Optional().Within(time.Hour).AfterMatch(SkipToFirst("a")),
	} {
		if strings.Contains(text, "| b") { // stages have names of their own
			text = "(a -> b){2} -> (a2:a | b2:b -> c)"
		}
		got, err := Parse(text, conditions)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		sameMachine(t, text, want, got)
		again, err := Parse(got.String(), conditions)
		if err != nil || again.String() != got.String() {
			t.Errorf("%s becomes %s, which becomes %s, %v", text, got, again, err)
		}
	}
}

// sameMachine checks that two patterns are compiled to the same.
func sameMachine(t *testing.T, what string, want, got Pattern[vEvent]) {
	t.Helper()
	w, err := compile("p", want)
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	g, err := compile("p", got)
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	if w.fingerprint != g.fingerprint || w.skip != g.skip || want.unbounded != got.unbounded || len(w.conds) != len(g.conds) {
		t.Errorf("%s is\n%+v, want\n%+v", what, g, w)
		return
	}
	for i := range w.conds {
		for _, k := range []string{"a", "b", "c"} {
			if e := (vEvent{Kind: k}); alone(w.conds[i], e) != alone(g.conds[i], e) {
				t.Errorf("%s: condition %d differs for %s", what, i, k)
			}
		}
		if (w.conds[i].seen == nil) != (g.conds[i].seen == nil) {
			t.Errorf("%s: condition %d sees the match, or does not", what, i)
		}
	}
}

func TestAMistakeInATextIsShownWhereItIs(t *testing.T) {
	conditions := Conditions[vEvent]{"a": If(kind("a")), "b": If(kind("b"))}
	for text, want := range map[string]string{
		"":                       "line 1, column 1: the text ends here; a name is expected\n\t\n\t^",
		"a ->":                   "line 1, column 5: the text ends here; a name is expected",
		"a b":                    `column 3: "b" is not expected here: separate stages with one of , -> ->>`,
		"a ->\n\tc":              "line 2, column 2: there is no condition \"c\": there are a, b\n\t\tc\n\t\t^",
		"é:a -> x":               "column 8: there is no condition",
		"a{two}":                 "column 3: a number of repetitions is expected",
		"a{2":                    `column 4: the text ends here; "}" is expected`,
		"a+?":                    "column 3: after a repetition, write optional instead of ?",
		"a ->> !b":               "column 7: a negation must follow , or ->",
		"(a -> b":                `column 8: the text ends here; ")" is expected`,
		"a -> b within 10":       "column 15: a time such as 10m",
		"a -> b skip past b":     `column 18: "last" is expected`,
		"a -> \"b":               "column 6: a quoted name has no closing quote",
		"a; b":                   `column 2: ';' has no meaning here`,
		"a -> b -> a":            `two stages are called "a"`,
		"a{1000000000}":          "more than 4999 events",
		strings.Repeat("(", 1e5): "nested more than 100 deep",
	} {
		if _, err := Parse(text, conditions); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want an error with %q", text, err, want)
		}
	}
}

func TestRandomPatternsComeBackFromTheirTexts(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 3_000) {
		r := &random{Rand: rand.New(rand.NewPCG(seed, 2))}
		p := Pattern[vEvent]{stages: r.stages(2, 3), unbounded: r.IntN(2) == 0, within: time.Duration(r.IntN(1e10)) * time.Millisecond}
		conditions := Conditions[vEvent]{}
		name(p.stages, conditions)
		if _, err := compile("p", p); err != nil {
			continue
		}
		got, err := Parse(p.String(), conditions)
		if err != nil || got.String() != p.String() {
			t.Fatalf("seed %d: %s becomes %s, %v", seed, p, got, err)
		}
		sameMachine(t, p.String(), p, got)
	}
}

// name gives each condition a name.
func name(stages []stage[vEvent], conditions Conditions[vEvent]) {
	for i := range stages {
		s := &stages[i]
		for _, c := range []*condition[vEvent]{&s.where, &s.until, s.without} {
			if c != nil && c.isSet() {
				c.names = []string{fmt.Sprintf("c%d", len(conditions))}
				conditions[c.names[0]] = Condition[vEvent]{*c}
			}
		}
		for j := range s.among {
			name(s.among[j].stages, conditions)
		}
	}
}

func FuzzParse(f *testing.F) {
	conditions := Conditions[vEvent]{"a": If(kind("a")), "b": If(kind("b")), "c": IfSeen(func(vEvent, Match[vEvent]) bool { return true })}
	for _, text := range []string{
		"a{3} -> !b -> x:a & c within 10m", "(a, b | y:b ->> z:_)+ combinations until c skip to last a or fail", "\"a b\":a* greedy gap 5s repeats 1m unbounded", "a{2,3}?",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, err := Parse(text, conditions)
		if err != nil {
			return
		}
		if again, err := Parse(p.String(), conditions); err != nil || again.String() != p.String() {
			t.Fatalf("%q is %q, which is %q, %v", text, p, again, err)
		}
		p.Mermaid()
	})
}

func TestDrawingOfAPattern(t *testing.T) {
	a := kind("a")
	got := Begin("failed", a).Times(3).NotFollowedBy("<b>\"reset\"", a).NextGroup(Begin("x", a), Begin("y", a).FollowedByAny("z", a)).Optional().
		NotFollowedBy("end", a).Within(10 * time.Minute).Mermaid()
	want := `flowchart LR
subgraph s1["within 10m"]
  s2["failed{3}"]
  subgraph s3["one of ?"]
    subgraph s4[" "]
      s5["x"]
    end
    subgraph s6[" "]
      s7["y"]
      s8["z"]
      s7 ==> s8
    end
  end
  s2 -->|"no #quot;#lt;b#gt;/#quot;reset/#quot;#quot;"| s3
  s3 -.->|"no end"| s9(( ))
end
`
	if got = strings.ReplaceAll(got, `\`, "/"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestAPatternMustHaveTheStagesThatItsConditionsRead(t *testing.T) {
	conditions := Conditions[vEvent]{"a": If(kind("a")), "b": IfSeen(func(vEvent, Match[vEvent]) bool { return true }).Reading("first")}
	if _, err := Parse("first:a -> a & b", conditions); err != nil {
		t.Error(err)
	}
	if _, err := Parse("frist:a -> a & b", conditions); err == nil || !strings.Contains(err.Error(), `reads stage "first"`) {
		t.Errorf("%v, want an error that names the stage", err)
	}
}
