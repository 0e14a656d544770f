// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/charset"
)

// A Mode says which schema a serde writes.
type Mode int

// The modes.
const (
	Register Mode = iota
	LookUp
	Latest
)

// A Strategy returns a subject, or "" if it needs a topic and there is none. part is "key" or "value".
type Strategy func(topic, record, part string) string

// Options are what the options of package schema have said.
type Options struct {
	Given    func(sr.SchemaType) *Doc // nil: the schema is derived
	Name     string
	StoredAs string
	RawBytes bool
	Mode     Mode
	Strategy Strategy
	Err      error

	said map[string]bool
}

// Gather applies options.
func Gather[O ~func(*Options)](options []O) *Options {
	o := &Options{said: map[string]bool{}, Strategy: func(topic, _, part string) string { return OfTopic(topic, part) }}
	for _, apply := range options {
		apply(o)
	}
	return o
}

// Once refuses a second option that sets the same thing.
func (o *Options) Once(what string) {
	if o.said[what] {
		o.Fail("two options set the %s", what)
	}
	o.said[what] = true
}

// Fail notes a wrong option.
func (o *Options) Fail(format string, args ...any) {
	o.Err = errors.Join(o.Err, fmt.Errorf(format, args...))
}

// OfTopic returns a subject that begins with a topic, or "" without one.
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
