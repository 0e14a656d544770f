// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/charset"
)

// A Mode determines which schema a serde writes.
type Mode int

// The modes.
const (
	Register Mode = iota
	LookUp
	Latest
)

// A Strategy returns the subject for a topic and a record name. The argument part is "key" or "value". A strategy that
// needs a topic returns "" if topic is empty.
type Strategy func(topic, record, part string) string

// Options holds the settings made by the options of package schema.
type Options struct {
	Given    func(sr.SchemaType) *Doc // nil: the schema is derived
	Name     string
	StoredAs string
	RawBytes bool
	Mode     Mode
	Strategy Strategy
	Err      error

	set map[string]bool
}

// An Option is the underlying type of schema.Option.
type Option struct{ apply func(*Options) }

// NewOption returns an option that calls apply.
func NewOption(apply func(*Options)) Option { return Option{apply} }

// Gather applies options.
func Gather[O ~struct{ apply func(*Options) }](options []O) *Options {
	o := &Options{set: map[string]bool{}, Strategy: func(topic, _, part string) string { return OfTopic(topic, part) }}
	for _, option := range options {
		if apply := Option(option).apply; apply != nil {
			apply(o)
		}
	}
	return o
}

// Once records an error if an earlier option has already made the named setting.
func (o *Options) Once(what string) {
	if o.set[what] {
		o.Fail("two options set the %s", what)
	}
	o.set[what] = true
}

// Fail records an invalid option.
func (o *Options) Fail(format string, args ...any) {
	o.Err = errors.Join(o.Err, fmt.Errorf(format, args...))
}

// OfTopic returns the subject "topic-rest", or "" if topic is empty.
func OfTopic(topic, rest string) string {
	if topic == "" {
		return ""
	}
	return topic + "-" + rest
}

// CleanText returns the text of a file as UTF-8, without a byte order mark and carriage returns.
func CleanText(text string) string {
	return strings.ReplaceAll(charset.Decode(text), "\r\n", "\n")
}
