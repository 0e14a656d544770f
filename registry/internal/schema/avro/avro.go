// SPDX-License-Identifier: Apache-2.0

// Package avro parses, prints and compares Avro schemas as Avro's Java library does inside Confluent's registry. Its
// comparison also checks logical types and invalid defaults.
//
// It does not use the Avro library that Millrace's serdes use, because a registry has different needs. It must accept
// whatever Java accepts, such as defaults of the wrong type. It must return the same text as Java. And it must list all
// incompatibilities instead of only the first.
package avro

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/millrace/millrace/registry/internal/schema/jsontree"
)

// A Schema is a parsed Avro schema.
type Schema struct {
	root      *node
	types     map[name]*node
	canonical string
}

// A node is one Avro type in a schema.
type node struct {
	kind     string          // a primitive, record, enum, fixed, array, map or union
	source   *jsontree.Value // the type's JSON, which has its doc and properties
	name     name
	aliases  []name
	imported bool // the type is defined in a referenced schema
	fields   []*field
	byName   map[string]*field
	symbols  map[string]bool
	size     int64
	element  *node // the element type of an array or a map
	branches []*node
	// readers indexes a union's branches by their name without the namespace. Unnamed branches, and branches with
	// aliases, are under the key "".
	readers map[string][]*node
}

type field struct {
	name    string
	aliases []string
	typ     *node
	source  *jsontree.Value
}

type name struct{ space, simple string }

// nameIn returns the name that text stands for within a namespace.
func nameIn(space, text string) name {
	if own, simple, ok := strings.CutLast(text, "."); ok {
		return name{own, simple}
	}
	return name{space, text}
}

func (n name) String() string {
	if n.space == "" {
		return n.simple
	}
	return n.space + "." + n.simple
}

func (n *node) named() bool { return n.name.simple != "" }

func (n *node) String() string {
	if n.named() {
		return n.kind + " " + n.name.String()
	}
	return n.kind
}

func primitive(kind string) bool {
	return slices.Contains([]string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}, kind)
}

// Parse parses a schema. The sequence refs yields the name and text of each referenced schema, whose named types the
// schema may use.
func Parse(text string, refs iter.Seq2[string, string]) (*Schema, error) {
	s := &Schema{types: map[name]*node{}}
	for refName, refText := range refs {
		if _, err := parse(refText, s.types, true); err != nil {
			return nil, fmt.Errorf("reference %.200q: %w", refName, err)
		}
	}
	var err error
	if s.root, err = parse(text, s.types, false); err != nil {
		return nil, err
	}
	s.canonical = s.print(false, isImported)
	if s.canonical != text {
		// The canonical text defines each type at its first use, which can exceed the nesting limit.
		if _, err := jsontree.Parse(s.canonical); err != nil {
			return nil, fmt.Errorf("with each type defined at its first use: %w", err)
		}
	}
	return s, nil
}

// Canonical returns the text that Java's Schema.toString gives. Types from referenced schemas appear only by name.
func (s *Schema) Canonical() string { return s.canonical }

// Normalized returns the canonical text with sorted properties and aliases.
func (s *Schema) Normalized() string { return s.print(true, isImported) }

// Resolved is like Canonical, but includes the definitions of the types from referenced schemas.
func (s *Schema) Resolved() string { return s.print(false, func(*node) bool { return false }) }

func isImported(n *node) bool { return n.imported }
