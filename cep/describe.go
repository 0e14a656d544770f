// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// String returns the pattern in the syntax of [Parse]. A condition that was not parsed from text is named after its
// stage, or after the method that received it.
func (p Pattern[T]) String() string {
	var b strings.Builder
	writeStages(&b, p.stages)
	return b.String() + p.tail()
}

// tail returns the modifiers of the whole pattern, each after a space.
func (p Pattern[T]) tail() string {
	var tail string
	if p.within > 0 {
		tail += " within " + spanText(p.within)
	}
	if p.unbounded {
		tail += " unbounded"
	}
	if p.preferred {
		tail += " preferred"
	}
	if p.skip.kind != noSkip {
		tail += " skip " + p.skip.String()
	}
	return tail
}

// String returns the strategy in the syntax of [Parse].
func (s Skip) String() string {
	text := [...]string{"", "to next", "past last", "to first", "to last"}[s.kind]
	if s.stage != "" {
		text += " " + quotedName(s.stage)
	}
	if s.must {
		text += " or fail"
	}
	return text
}

func writeStages[T any](b *strings.Builder, stages []stage[T]) {
	for i := range stages {
		s := &stages[i]
		if i > 0 {
			b.WriteString([...]string{strict: ", ", relaxed: " -> ", free: " ->> "}[s.how])
		}
		if s.not {
			b.WriteString("!")
		}
		if s.among != nil {
			b.WriteString("(")
			for j := range s.among {
				if j > 0 {
					b.WriteString(" | ")
				}
				writeStages(b, s.among[j].stages)
			}
			b.WriteString(")")
		} else {
			b.WriteString(s.title())
		}
		b.WriteString(s.modifiers())
	}
}

// title returns the name and the conditions of a stage that is not a group.
func (s *stage[T]) title() string {
	conditions := s.where.text(s.name, s.name+".with")
	if first, _, _ := strings.Cut(conditions, " "); first == quotedName(s.name) {
		return conditions
	}
	return quotedName(s.name) + ":" + conditions
}

// modifiers returns the quantifier and the other modifiers of a stage.
func (s *stage[T]) modifiers() string {
	var b strings.Builder
	repeats := true
	switch {
	case s.least == 1 && s.most == 1:
		repeats = false
	case s.least == 1 && s.most == 0:
		b.WriteString("+")
	case s.least == 0 && s.most == 0:
		b.WriteString("*")
	case s.least == s.most:
		fmt.Fprintf(&b, "{%d}", s.least)
	case s.most == 0:
		fmt.Fprintf(&b, "{%d,}", s.least)
	default:
		fmt.Fprintf(&b, "{%d,%d}", s.least, s.most)
	}
	switch {
	case s.optional && repeats:
		b.WriteString(" optional")
	case s.optional:
		b.WriteString("?")
	}
	if s.greedy {
		b.WriteString(" greedy")
	}
	switch s.inner {
	case strict:
		b.WriteString(" consecutive")
	case free:
		b.WriteString(" combinations")
	default: // relaxed needs no word
	}
	if s.without != nil {
		name := strings.TrimPrefix(s.name+".without", ".")
		b.WriteString(" without " + s.without.text(name, name))
	}
	if s.until.isSet() {
		b.WriteString(" until " + s.until.text(strings.TrimPrefix(s.name+".until", "."), strings.TrimPrefix(s.name+".until-seen", ".")))
	}
	if s.gap > 0 {
		b.WriteString(" gap " + spanText(s.gap))
	}
	if s.repeatGap > 0 {
		b.WriteString(" repeats " + spanText(s.repeatGap))
	}
	return b.String()
}

// text returns the names of a condition's functions. If the condition was not parsed from text, the arguments supply
// the names: the first for functions that read only the event, and the second for one that reads the match.
func (c condition[T]) text(alone, seen string) string {
	names := c.names
	if names == nil {
		if c.alone != nil {
			names = append(names, alone)
		}
		if c.seen != nil {
			names = append(names, seen)
		}
		if names == nil {
			names = []string{anyEvent}
		}
	}
	list := make([]string, len(names))
	for i, name := range names {
		list[i] = quotedName(name)
	}
	return strings.Join(list, " & ")
}

// quotedName quotes a name unless it is a word.
func quotedName(name string) string {
	if name != "" && wordLen(name) == len(name) && !isDigit(name[0]) {
		return name
	}
	return strconv.Quote(name)
}

func isDigit(b byte) bool { return '0' <= b && b <= '9' }

// spanText formats d without trailing zero units: 10m, not 10m0s.
func spanText(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = text[:len(text)-2]
	}
	if strings.HasSuffix(text, "h0m") {
		text = text[:len(text)-2]
	}
	return text
}
