// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Conditions holds the conditions that the text of a pattern can use, by name.
type Conditions[T any] map[string]Condition[T]

// A Condition is a function that the text of a pattern can name. Create one with [If] or [IfSeen].
type Condition[T any] struct{ c condition[T] }

// If returns a condition on the event alone.
func If[T any](where func(T) bool) Condition[T] { return Condition[T]{when(where)} }

// IfSeen returns a condition that can also read the events matched so far.
func IfSeen[T any](where func(event T, m Match[T]) bool) Condition[T] {
	return Condition[T]{condition[T]{seen: where}}
}

// Reading declares the stages whose events the condition reads. A pattern that uses the condition and lacks one of these
// stages is invalid.
func (c Condition[T]) Reading(stages ...string) Condition[T] {
	c.c.reads = slices.Concat(c.c.reads, stages)
	return c
}

// Parse reads a pattern from text, for example from a configuration file:
//
//	pattern, err := cep.Parse("failed{3} -> !reset -> succeeded & abroad within 10m", cep.Conditions[Login]{
//		"failed": cep.If(failed), "reset": cep.If(reset), "succeeded": cep.If(succeeded), "abroad": cep.IfSeen(abroad),
//	})
//
// A stage is named after its first condition. To give it another name, write name:condition. [Pattern.String] returns
// the text of a pattern.
//
//	a, b                  Next
//	a -> b                FollowedBy
//	a ->> b               FollowedByAny
//	a, !b   a -> !b       NotNext, NotFollowedBy
//	a & b                 an event that meets both
//	_                     any event
//	(a -> b)   (a | b)    a group, alternatives
//	{3} {2,4} {2,} + *    Times, Between, AtLeast, OneOrMore, AtLeast(0)
//	? optional            Optional; use the word after a repetition
//	greedy consecutive combinations
//	without c             Without
//	until c               Until, UntilSeen
//	gap 5s                WithinPrevious
//	repeats 5s            WithinRepeats
//
// Modifiers of the whole pattern follow the last stage:
//
//	within 10m            Within
//	unbounded             Unbounded
//	preferred             Preferred
//	skip to next          AfterMatch; also: skip past last, skip to first a, skip to last a
//	or fail               Skip.OrFail, after a skip
//
// A syntax error shows its position in the text.
func Parse[T any](text string, conditions Conditions[T]) (Pattern[T], error) {
	pattern, err := parse(text, conditions)
	if err != nil {
		return Pattern[T]{}, err
	}
	if _, err := compile("", pattern); err != nil {
		return Pattern[T]{}, fmt.Errorf("pattern %q: %w", text, err)
	}
	return pattern, nil
}

// parse is Parse without the checks of the compiler.
func parse[T any](text string, conditions Conditions[T]) (Pattern[T], error) {
	p := &parser[T]{text: text, conditions: conditions}
	p.scan()
	pattern := p.whole()
	return pattern, p.err
}

// A parser holds the current token. After an error, it behaves as if the text had ended.
type parser[T any] struct {
	text       string
	conditions Conditions[T]
	token      string // empty at the end
	kind       tokenKind
	at, end    int // of the token in text
	depth      int // of groups
	err        error
}

// maxDepth limits the nesting of groups.
const maxDepth = 100

type tokenKind uint8

const (
	sign tokenKind = iota // also the end
	word
	quoted
	number
)

// signs lists the punctuation tokens, the longer ones first.
var signs = []string{"->>", "->", ",", "!", "&", "(", ")", "|", "{", "}", "+", "*", "?", ":"}

// scan advances to the next token.
func (p *parser[T]) scan() {
	if p.err != nil {
		p.token, p.kind = "", sign
		return
	}
	p.at = p.end + len(p.text[p.end:]) - len(strings.TrimLeft(p.text[p.end:], " \t\r\n"))
	rest := p.text[p.at:]
	p.kind, p.token = sign, ""
	for _, s := range signs {
		if strings.HasPrefix(rest, s) {
			p.token, p.end = s, p.at+len(s)
			return
		}
	}
	switch n := wordLen(rest); {
	case rest == "":
		p.end = p.at
	case rest[0] == '"':
		text, err := strconv.QuotedPrefix(rest)
		if err != nil {
			p.fail("a quoted name has no closing quote")
			return
		}
		p.kind, p.end = quoted, p.at+len(text)
		p.token, _ = strconv.Unquote(text) // QuotedPrefix has validated it
	case n == 0:
		p.fail("%q has no meaning here", []rune(rest)[0])
	default:
		p.kind, p.token, p.end = word, rest[:n], p.at+n
		if '0' <= rest[0] && rest[0] <= '9' {
			p.kind = number
		}
	}
}

// wordLen returns the length of the word at the start of text.
func wordLen(text string) int {
	for i, r := range text {
		if !isWord(r) && (r != '-' || i == 0 || strings.HasPrefix(text[i:], "->")) {
			return i
		}
	}
	return len(text)
}

func isWord(r rune) bool { return r == '_' || r == '.' || unicode.IsLetter(r) || unicode.IsDigit(r) }

// fail records an error at the current token.
func (p *parser[T]) fail(format string, args ...any) {
	if p.err == nil {
		p.err = &textError{p.text, p.at, fmt.Sprintf(format, args...)}
	}
	p.token, p.kind = "", sign
}

// A textError shows the line with the mistake, and a mark under it.
type textError struct {
	text string
	at   int
	what string
}

func (e *textError) Error() string {
	begin := strings.LastIndexByte(e.text[:e.at], '\n') + 1
	line, _, _ := strings.Cut(e.text[begin:], "\n")
	column := len([]rune(e.text[begin:e.at]))
	indent := strings.Map(func(r rune) rune {
		if r == '\t' {
			return r
		}
		return ' '
	}, e.text[begin:e.at])
	return fmt.Sprintf("pattern, line %d, column %d: %s\n\t%s\n\t%s^", strings.Count(e.text[:begin], "\n")+1, column+1, e.what, line, indent)
}

// is consumes the current token if it is the given sign or word, and reports whether it did.
func (p *parser[T]) is(token string) bool {
	if p.kind == quoted || p.token != token {
		return false
	}
	p.scan()
	return true
}

func (p *parser[T]) want(token, why string) {
	if !p.is(token) {
		p.fail("%s%q is expected%s", p.found(), token, why)
	}
}

// found returns a prefix for an error message if the text has ended.
func (p *parser[T]) found() string {
	if p.token == "" {
		return "the text ends here; "
	}
	return ""
}

// whole reads a pattern and its trailing modifiers.
func (p *parser[T]) whole() Pattern[T] {
	pattern := p.sequence()
	for p.err == nil && p.token != "" {
		switch {
		case p.is("within"):
			pattern = pattern.Within(p.duration())
		case p.is("unbounded"):
			pattern = pattern.Unbounded()
		case p.is("preferred"):
			pattern = pattern.Preferred()
		case p.is("skip"):
			pattern = pattern.AfterMatch(p.skip())
		default:
			p.fail("%q is not expected here: separate stages with one of , -> ->>", p.token)
		}
	}
	return pattern
}

func (p *parser[T]) skip() Skip {
	var s Skip
	switch {
	case p.is("past"):
		p.want("last", "")
		s = SkipPastLast
	case !p.is("to"):
		p.fail("%q or %q is expected", "to", "past")
	case p.is("next"):
		s = SkipToNext
	case p.is("first"):
		s = SkipToFirst(p.name())
	case p.is("last"):
		s = SkipToLast(p.name())
	default:
		p.fail("%q, %q or %q is expected", "next", "first", "last")
	}
	if p.is("or") {
		p.want("fail", "")
		s = s.OrFail()
	}
	return s
}

// sequence reads stages as long as a connector follows.
func (p *parser[T]) sequence() Pattern[T] {
	var pattern Pattern[T]
	how := first
	for {
		pattern = p.stage(pattern, how)
		switch {
		case p.is(","):
			how = strict
		case p.is("->"):
			how = relaxed
		case p.is("->>"):
			how = free
		default:
			return pattern
		}
	}
}

// stage reads a stage and its modifiers.
func (p *parser[T]) stage(pattern Pattern[T], how contiguity) Pattern[T] {
	s := stage[T]{how: how}
	if p.token == "!" && how == free {
		p.fail("a negation must follow , or ->")
	}
	s.not = p.is("!")
	if p.token == "(" && !s.not {
		if p.depth++; p.depth > maxDepth {
			p.fail("groups are nested more than %d deep", maxDepth)
		}
		defer func() { p.depth-- }()
		p.scan()
		for more := true; more; more = p.is("|") {
			s.among = append(s.among, p.sequence())
		}
		p.want(")", " at the end of a group")
	} else {
		s.name, s.where = p.event()
	}
	pattern = pattern.add(s)
	if p.err != nil {
		return pattern
	}
	return pattern.last(p.repetitions)
}

// event reads conditions, and the name of their stage.
func (p *parser[T]) event() (name string, where condition[T]) {
	at := p.at
	name = p.name()
	if p.is(":") {
		where = p.condition()
	} else {
		where = p.conditionAt(at, name)
	}
	return name, p.conjunction(where)
}

// conjunction reads the conditions that follow c, each after an ampersand.
func (p *parser[T]) conjunction(c condition[T]) condition[T] {
	for p.is("&") {
		c = both(c, p.condition())
	}
	return c
}

// both returns the conjunction of a and b.
func both[T any](a, b condition[T]) condition[T] {
	c := condition[T]{alone: append(slices.Clip(a.alone), b.alone...), seen: b.seen, names: append(slices.Clip(a.names), b.names...)}
	c.reads = slices.Concat(a.reads, b.reads)
	if a.seen != nil && b.seen != nil {
		c.seen = func(e T, m Match[T]) bool { return a.seen(e, m) && b.seen(e, m) }
	} else if a.seen != nil {
		c.seen = a.seen
	}
	return c
}

func (p *parser[T]) condition() condition[T] {
	at := p.at
	return p.conditionAt(at, p.name())
}

// conditionAt returns the condition with the given name. The first argument is the name's position in the text.
func (p *parser[T]) conditionAt(at int, name string) condition[T] {
	if p.err != nil {
		return condition[T]{}
	}
	if name == anyEvent {
		return condition[T]{names: []string{name}}
	}
	c, ok := p.conditions[name]
	if !ok {
		p.at = at
		known := strings.Join(slices.Sorted(maps.Keys(p.conditions)), ", ")
		p.fail("there is no condition %q: there are %s", name, cmp.Or(known, "none"))
	}
	c.c.names = []string{name}
	return c.c
}

// anyEvent is the condition that each event meets.
const anyEvent = "_"

// name reads the name of a stage or condition.
func (p *parser[T]) name() string {
	name := p.token
	if p.kind != word && p.kind != quoted {
		p.fail("%sa name is expected", p.found())
		return ""
	}
	p.scan()
	return name
}

// repetitions reads the quantifier and the modifiers of a stage.
func (p *parser[T]) repetitions(s *stage[T]) {
	switch {
	case p.is("{"):
		s.least = p.count()
		s.most = s.least
		if p.is(",") {
			s.most = 0
			if p.token != "}" {
				s.most = p.count()
			}
		}
		p.want("}", " after the number of repetitions")
	case p.is("+"):
		s.least, s.most = 1, 0
	case p.is("*"):
		s.least, s.most = 0, 0
	case p.is("?"):
		s.optional = true
	}
	for {
		switch {
		case p.token == "?":
			p.fail("after a repetition, write optional instead of ?")
		case p.is("optional"):
			s.optional = true
		case p.is("greedy"):
			s.greedy = true
		case p.is("consecutive"):
			s.inner = strict
		case p.is("combinations"):
			s.inner = free
		case p.is("until"):
			s.until = p.conjunction(p.condition())
		case p.is("without"):
			s.without = new(p.conjunction(p.condition()))
		case p.is("gap"):
			s.gap = p.duration()
		case p.is("repeats"):
			s.repeatGap = p.duration()
		default:
			return
		}
	}
}

func (p *parser[T]) count() int {
	n, err := strconv.Atoi(p.token)
	if err != nil || p.kind != number {
		p.fail("%sa number of repetitions is expected", p.found())
		return 0
	}
	p.scan()
	return n
}

func (p *parser[T]) duration() time.Duration {
	d, err := time.ParseDuration(p.token)
	if err != nil || d <= 0 || p.kind != number {
		p.fail("%sa time such as 10m or 1h30m is expected", p.found())
		return 0
	}
	p.scan()
	return d
}
