// SPDX-License-Identifier: Apache-2.0

package jsonschema

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"

	"github.com/millrace/millrace/registry/internal/schema/jsontree"
)

// checkPattern rejects a pattern that is invalid in every regexp dialect, such as one with an unclosed bracket. It
// ignores other errors, because they may only mean that the pattern uses a feature that Go lacks, such as look-ahead.
// It parses in POSIX mode, because parsing Unicode classes and flags is slow.
func (l *loader) checkPattern(at *jsontree.Value, pattern string) {
	_, err := syntax.Parse(strings.ReplaceAll(pattern, "[^]", "[^x]"), syntax.POSIX) // in JavaScript, [^] is any character
	if e, ok := errors.AsType[*syntax.Error](err); ok {
		switch e.Code {
		case syntax.ErrMissingBracket, syntax.ErrMissingParen, syntax.ErrTrailingBackslash:
			l.fail(at, "the pattern %.100q is invalid: %s", pattern, e.Code)
		default:
		}
	}
}

// A matcher is a compiled pattern. Its regexp is nil if Go cannot run the pattern.
type matcher struct {
	regexp *regexp.Regexp
	size   int // the number of instructions in the compiled program
}

// matches reports whether a pattern matches a name. The result known is false if Go cannot run the pattern, or if the
// comparison has exceeded its work limit.
func (c checker) matches(pattern, name string) (matches, known bool) {
	m, ok := c.matchers[pattern]
	if !ok && c.Spend(100*len(pattern)) {
		m = compile(pattern)
		c.matchers[pattern] = m
		c.Spend(10 * m.size)
	}
	if !c.Spend(1+m.size*len(name)/100) || m.regexp == nil {
		return false, false
	}
	return m.regexp.MatchString(name), true
}

func compile(pattern string) matcher {
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return matcher{}
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return matcher{}
	}
	re, _ := regexp.Compile(pattern) // nil after an error
	return matcher{re, len(program.Inst)}
}
