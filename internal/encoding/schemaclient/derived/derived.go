// SPDX-License-Identifier: Apache-2.0

// Package derived derives Avro, Protobuf and JSON schemas from JSON objects, so that each object is read back as it was
// written: numbers keep their digits, and an absent field stays absent.
//
// A schema only grows. It gains a field, or another type for a field (a branch of the field's union), so each version
// can read the data of all earlier ones. docs/reference/schemas.md describes the result.
package derived

import (
	"errors"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// namespace marks a schema as derived.
const namespace = "millrace.derived"

// ErrUnfit means that the schema must be extended before it can encode an object.
var ErrUnfit = errors.New("it has a field or a type that the schema lacks")

// A format is a schema language with its encoding.
type format interface {
	// reduce returns the type that the format uses for t.
	reduce(t Type) Type
	// collide reports whether one field can't have both types.
	collide(a, b Type) bool
	print(name string, root *record) string
	// parse is the inverse of print. It returns a nil root for a text that print could not have written.
	parse(text string) (name string, root *record)
	encode(dst []byte, r *row) []byte
}

var formats = map[sr.SchemaType]format{sr.TypeAvro: avroFormat{}, sr.TypeProtobuf: protobufFormat{}, sr.TypeJSON: jsonFormat{}}

// A Schema is a derived schema.
type Schema struct {
	language sr.SchemaType
	format   format
	name     string
	root     *record
}

// New returns a schema without fields. name must be a valid identifier.
func New(language sr.SchemaType, name string) *Schema {
	return &Schema{language, formats[language], name, &record{}}
}

// Parse returns the schema of doc, or nil if doc is not a derived schema.
func Parse(doc *schemaclient.Doc) *Schema {
	s := New(doc.Type, "")
	if s.format == nil || len(doc.Refs) > 0 {
		return nil
	}
	if s.name, s.root = s.format.parse(doc.Text); s.root == nil {
		return nil
	}
	return s
}

// Doc returns the schema in the form that a registry accepts.
func (s *Schema) Doc() *schemaclient.Doc {
	return &schemaclient.Doc{Type: s.language, Text: s.format.print(s.name, s.root)}
}

// Extend adds the fields and types that an object and its hints need. hints may be nil.
func (s *Schema) Extend(object jsondoc.Value, hints *Hints) error {
	b := binder{format: s.format, extend: true}
	if err := b.declare(s.root, hints); err != nil {
		return err
	}
	_, err := b.bind(s.root, object, hints, 0)
	return err
}

// Append appends the encoding of an object. If the schema must be extended first, the error is [ErrUnfit].
func (s *Schema) Append(dst []byte, object jsondoc.Value, hints *Hints) ([]byte, error) {
	r, err := binder{format: s.format}.bind(s.root, object, hints, 0)
	if err != nil {
		return dst, err
	}
	if s.language == sr.TypeProtobuf {
		dst = append(dst, 0) // the index of the first message
	}
	return s.format.encode(dst, r), nil
}
