// SPDX-License-Identifier: Apache-2.0

// Package refusal creates errors whose text is sent to a client verbatim. Scripts and libraries match Apache Kafka's
// wording, such as "already exists", so these texts are part of the protocol and do not follow Go's style. Package
// difftest compares them with Kafka's.
package refusal

import (
	"fmt"
	"strings"
	"unicode"
)

// New returns an error whose text is only the formatted message. It wraps kind, which determines the protocol's error
// code. Strings in args come from the client, so they are shortened and their control characters are replaced.
func New(kind error, format string, args ...any) error {
	for i, a := range args {
		if s, ok := a.(string); ok {
			args[i] = strings.Map(printable, s[:min(len(s), maxArgument)])
		}
	}
	return &refusal{kind, fmt.Sprintf(format, args...)}
}

// maxArgument is the byte limit of a string argument. It exceeds the longest topic name.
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
