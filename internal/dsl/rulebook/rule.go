// SPDX-License-Identifier: Apache-2.0

package rulebook

import (
	"encoding/binary"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/internal/statestore"
)

// A Rule is the value of a record in the topic. Its public twin, cep.Rule, documents the fields.
type Rule struct {
	Version     int64             `json:"version,omitzero"`
	From        time.Time         `json:"from,omitzero"`
	Pattern     string            `json:"pattern,omitzero"`
	Conditions  map[string]string `json:"conditions,omitempty"`
	Description string            `json:"description,omitzero"`
	Off         bool              `json:"off,omitzero"`
}

// A Source is what a version of a rule is compiled from. It is stored with the version's partial matches, so that they
// can be finished without the book.
type Source struct {
	Name       string            `json:"name"`
	Version    int64             `json:"version"`
	From       int64             `json:"from"`             // ms since the Unix epoch
	Pattern    string            `json:"pattern,omitzero"` // empty if the version turns the rule off
	Conditions map[string]string `json:"conditions,omitempty"`
}

// Encode returns a short encoding of s. Equal sources have equal encodings.
func (s Source) Encode() string {
	b := binary.AppendVarint(binary.AppendVarint(nil, s.Version), s.From)
	texts := []string{s.Name, s.Pattern}
	for _, name := range slices.Sorted(maps.Keys(s.Conditions)) {
		texts = append(texts, name, s.Conditions[name])
	}
	for _, text := range texts {
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	return string(b)
}

// DecodeSource is the inverse of [Source.Encode].
func DecodeSource(encoded []byte) (Source, error) {
	in := rowcodec.Reader{Rest: encoded, Damaged: statestore.ErrDamaged}
	text := func() string { return string(in.Next(in.Uvarint())) }
	s := Source{Version: in.Varint(), From: in.Varint(), Name: text(), Pattern: text(), Conditions: map[string]string{}}
	for len(in.Rest) > 0 {
		name := text()
		s.Conditions[name] = text()
	}
	return s, in.Err
}

// A Version is an accepted record of the topic.
type Version struct {
	Source
	Description string `json:"description,omitzero"`
}

// The limits of a record.
const (
	maxNameBytes  = 200
	maxValueBytes = 16 << 10
)

// parse checks the form of a record, and returns the version that it defines. previous is the number of the rule's last
// version, or 0. A nil value is a tombstone.
func parse(name string, value []byte, timestamp, previous int64) (Version, error) {
	if err := checkName(name); err != nil {
		return Version{}, err
	}
	r, err := parseRule(value)
	if err != nil {
		return Version{}, err
	}
	if r.Version == 0 {
		r.Version = previous + 1
	}
	switch {
	case r.Version <= previous:
		return Version{}, fmt.Errorf("the version must be higher than %d, and is %d", previous, r.Version)
	case r.Off && (r.Pattern != "" || len(r.Conditions) > 0):
		return Version{}, errors.New("a rule that is off has no pattern and no conditions")
	case !r.Off && r.Pattern == "":
		return Version{}, errors.New(`the rule has no "pattern": to end a rule, send {"off":true}`)
	}
	return Version{Source{name, r.Version, max(timestamp, r.From.UnixMilli()), r.Pattern, r.Conditions}, r.Description}, nil
}

func checkName(name string) error {
	switch {
	case name == "":
		return errors.New("the record has no key: the key is the rule's name")
	case len(name) > maxNameBytes:
		return fmt.Errorf("the name has %d bytes, and at most %d are allowed", len(name), maxNameBytes)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf("the name %q is not printable UTF-8 text", name)
	}
	return nil
}

func parseRule(value []byte) (r Rule, err error) {
	if value == nil {
		return Rule{Off: true}, nil
	}
	if len(value) > maxValueBytes {
		return r, fmt.Errorf("the rule has %d bytes, and at most %d are allowed", len(value), maxValueBytes)
	}
	if err := json.Unmarshal(value, &r, json.RejectUnknownMembers(true), json.MatchCaseInsensitiveNames(true)); err != nil {
		return r, fmt.Errorf(`the value must be JSON such as {"version":2,"from":"2027-03-01T00:00:00Z","pattern":"a -> b within 1m"}: %w`, err)
	}
	return r, nil
}
