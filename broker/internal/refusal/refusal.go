// SPDX-License-Identifier: Apache-2.0

// Package refusal makes errors whose text goes to a client as it is. Scripts and libraries look for the words of
// Apache Kafka, such as "already exists", so these texts are part of the protocol and don't follow Go's style.
// The differential test compares them.
package refusal

import (
	"fmt"
	"strings"
	"unicode"
)

// New returns an error that wraps kind, which decides the protocol's code, and has only the formatted text. Strings
// among args come from the client: they are shortened, and their control characters are replaced.
func New(kind error, format string, args ...any) error {
	for i, a := range args {
		if s, ok := a.(string); ok {
			args[i] = strings.Map(printable, s[:min(len(s), maxArgument)])
		}
	}
	return &refusal{kind, fmt.Sprintf(format, args...)}
}

// maxArgument is more bytes than the longest name of a topic has.
const maxArgument = 300

func printable(r rune) rune {
	if unicode.IsGraphic(r) && r != unicode.ReplacementChar {
		return r
	}
	return '?'
}

type refusal struct {
	kind error
	text string
}

func (r *refusal) Error() string { return r.text }
func (r *refusal) Unwrap() error { return r.kind }
