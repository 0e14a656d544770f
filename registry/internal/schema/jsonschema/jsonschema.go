// SPDX-License-Identifier: Apache-2.0

// Package jsonschema parses and compares JSON Schemas of the drafts 4 to 2020-12, with the same results as Confluent's
// registry.
//
// The comparison is structural. Each schema becomes a node of one kind, such as "string" or "enum". A schema that mixes
// kinds, such as a type with an enum, becomes an allOf with one node for each kind.
//
// The package does not use the schema compiler of the validation library. That compiler rejects schemas that
// Confluent's registry accepts, and takes quadratic time in the number of properties.
package jsonschema

import (
	"iter"
	"math/big"
	"strings"

	"github.com/millrace/millrace/registry/internal/schema/jsontree"
)

// A Schema is a parsed JSON Schema.
type Schema struct {
	root      *node
	canonical string
}

// These are additional kinds of nodes. The other kinds are named after the JSON types, and after the keywords allOf,
// anyOf, oneOf, not, if, enum and const.
const (
	anything   = "any value"
	nothing    = "no value"
	reference  = "$ref"
	metaschema = "a JSON Schema"
)

// A node is a schema. If the schema mixes kinds, a node may also stand for just the keywords of one kind.
type node struct {
	kind    string
	source  *jsontree.Value
	digest  digest  // the hash of source, if the node is listed in an allOf, anyOf or oneOf
	parts   []*node // the subschemas of an allOf, anyOf or oneOf
	target  *node   // the schema that a $ref or a "not" refers to
	values  map[digest]bool
	listed  []value // the values of an enum or const, in their order
	bounds  map[string]float64
	integer bool
	factor  *big.Rat // multipleOf

	// The members of an object are its properties. The members of an array are the positions of its tuple.
	members  table[*node]
	closed   bool  // members that are not listed are forbidden
	others   *node // the schema of the members that are not listed
	patterns table[*node]
	required map[string]bool
	needs    table[map[string]bool] // dependentRequired: the properties that each property requires
	implies  table[*node]           // dependentSchemas: the schema that each property requires
	items    *node                  // the schema of all elements
}

type value struct {
	digest digest
	source *jsontree.Value
}

// A table is a map that keeps the order of its keys.
type table[V any] struct {
	keys []string
	of   map[string]V
}

func (t *table[V]) add(key string, v V) {
	if t.of == nil {
		t.of = map[string]V{}
	}
	t.keys, t.of[key] = append(t.keys, key), v
}

func (n *node) combined() bool { return n.kind == "allOf" || n.kind == "anyOf" || n.kind == "oneOf" }

// implicit reports whether n is an allOf or anyOf that the schema's text does not have. The loader creates such nodes
// for a schema that mixes kinds or lists several types.
func (n *node) implicit() bool { return len(n.parts) > 0 && n.parts[0].source == n.source }

func (n *node) String() string {
	switch {
	case n.integer:
		return "integer"
	case n.kind == reference:
		return "$ref " + n.source.Get("$ref").Str()
	case n.implicit():
		var parts []string
		for _, part := range n.parts {
			parts = append(parts, part.String())
		}
		return strings.Join(parts, map[string]string{"allOf": " with ", "anyOf": " or "}[n.kind])
	}
	return n.kind
}

// Parse parses a schema. The sequence refs yields the name and text of each referenced schema. A $ref may refer to such
// a schema by that name or by its $id.
func Parse(text string, refs iter.Seq2[string, string]) (*Schema, error) {
	document, err := jsontree.Parse(text)
	if err != nil {
		return nil, err
	}
	index, err := newIndex(document, refs)
	if err != nil {
		return nil, err
	}
	root, err := load(document, index)
	if err != nil {
		return nil, err
	}
	return &Schema{root, document.String()}, nil
}

// Canonical returns the text without white space.
func (s *Schema) Canonical() string { return s.canonical }

// Normalized returns the canonical text with the members of all objects sorted.
func (s *Schema) Normalized() string {
	w := jsontree.Writer{Sort: true}
	w.Value(s.root.source)
	return w.String()
}
