// SPDX-License-Identifier: Apache-2.0

// Package schema parses the schemas of the registry, writes their canonical text, and decides whether one can read the
// data of another. It opens neither files nor connections. docs/reference/compatibility.md has the rules.
package schema

import (
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/encoding/charset"
	"github.com/millrace/millrace/registry/internal/schema/avro"
	"github.com/millrace/millrace/registry/internal/schema/jsonschema"
	"github.com/millrace/millrace/registry/internal/schema/jsontree"
	"github.com/millrace/millrace/registry/internal/schema/protobuf"
)

// Type is the language of a schema, by its name in the registry's API.
type Type string

// The types of schemas.
const (
	Avro     Type = "AVRO"
	Protobuf Type = "PROTOBUF"
	JSON     Type = "JSON"
)

// MaxBytes limits the total text size of a schema and its references.
const MaxBytes = 16 << 20

var errTooLarge = fmt.Errorf("the schema is too large: together with its references, the limit is %d MiB", MaxBytes>>20)

// maxValues limits the total number of JSON values in a schema and its references. Parsing takes up to 1.5 KB of memory
// for each value.
const maxValues = 500_000

// A Reference is a schema that another one uses. Name is the name of an Avro type, the path of a Protobuf import, or
// the address in a $ref.
type Reference struct{ Name, Text string }

// A Schema is a parsed schema. It never changes, so it is safe for concurrent use.
type Schema struct {
	typ    Type
	parsed interface {
		Canonical() string
		Normalized() string
	}
}

// Parse parses a schema. The slice refs holds the schema's direct and indirect references, each after those that it
// depends on. A Protobuf schema is the text of a .proto file, or a FileDescriptorProto in base64.
func Parse(t Type, text string, refs []Reference) (*Schema, error) {
	text = charset.Decode(text)
	if err := checkSize(t, text, refs); err != nil {
		return nil, err
	}
	if strings.TrimSpace(text) == "" {
		return nil, errors.New("the schema is empty")
	}
	named := func(yield func(name, text string) bool) {
		for _, ref := range refs {
			if !yield(ref.Name, charset.Decode(ref.Text)) {
				return
			}
		}
	}
	s := &Schema{typ: t}
	var err error
	switch t {
	case Avro:
		s.parsed, err = avro.Parse(text, named)
	case Protobuf:
		s.parsed, err = protobuf.Parse(text, named)
	case JSON:
		s.parsed, err = jsonschema.Parse(text, named)
	default:
		err = fmt.Errorf("unknown schema type %.100q: use AVRO, PROTOBUF or JSON", t)
	}
	if err != nil {
		return nil, err
	}
	if s.Canonical() != text { // the registry stores the canonical text, so it must fit the limits too
		if err := checkSize(t, s.Canonical(), refs); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// checkSize rejects a schema that would be costly to parse. Package protobuf counts its tokens itself.
func checkSize(t Type, text string, refs []Reference) error {
	size, values := 0, 0
	for _, part := range append([]Reference{{Text: text}}, refs...) {
		if size += len(part.Text); size > MaxBytes {
			return errTooLarge
		}
		if t == Protobuf {
			continue
		}
		if values += jsontree.Count(charset.Decode(part.Text)); values > maxValues {
			return fmt.Errorf("the schema is too large: together with its references, it has more than %d JSON values", maxValues)
		}
	}
	return nil
}

// Canonical returns the text that the registry stores, compares and returns. Parsing that text gives the same schema.
func (s *Schema) Canonical() string { return s.parsed.Canonical() }

// Normalized returns the canonical text, with all order-independent parts sorted.
func (s *Schema) Normalized() string { return s.parsed.Normalized() }

// Format returns the text that the query parameter "format" asks for: "resolved" for Avro, and "serialized" or
// "ignore_extensions" for Protobuf. A format that belongs to another schema type gives the canonical text, because
// clients ask for a format before they know the schema's type.
func (s *Schema) Format(format string) (string, error) {
	switch strings.ToLower(format) {
	case "", "default":
	case "resolved":
		if a, ok := s.parsed.(*avro.Schema); ok {
			return a.Resolved(), nil
		}
	case "serialized":
		if p, ok := s.parsed.(*protobuf.Schema); ok {
			return p.Serialized()
		}
	case "ignore_extensions":
		if p, ok := s.parsed.(*protobuf.Schema); ok {
			return p.WithoutExtensions()
		}
	default:
		return "", fmt.Errorf("unknown format %.100q: use resolved, serialized or ignore_extensions", format)
	}
	return s.Canonical(), nil
}

// Incompatibilities returns the reasons why data that was written with the writer's schema cannot be read with the
// reader's schema. The result is empty if it can. Each reason has the form "ERROR_TYPE at PLACE: cause".
func Incompatibilities(reader, writer *Schema) []string {
	switch {
	case reader.typ != writer.typ:
		return []string{fmt.Sprintf("SCHEMA_TYPE_CHANGED at #/: the reader's schema is %s, the writer's %s", reader.typ, writer.typ)}
	case reader.typ == Avro:
		return avro.Incompatibilities(reader.parsed.(*avro.Schema), writer.parsed.(*avro.Schema))
	case reader.typ == Protobuf:
		return protobuf.Incompatibilities(reader.parsed.(*protobuf.Schema), writer.parsed.(*protobuf.Schema))
	}
	return jsonschema.Incompatibilities(reader.parsed.(*jsonschema.Schema), writer.parsed.(*jsonschema.Schema))
}
