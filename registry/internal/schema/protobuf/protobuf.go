// SPDX-License-Identifier: Apache-2.0

// Package protobuf parses, prints and compares Protobuf schemas, with the same results as Confluent's registry.
//
// The canonical text is printed from the linked descriptor. So a .proto file and its descriptor are the same schema,
// and the spelling of type names and options does not matter.
package protobuf

import (
	"encoding/base64"
	"fmt"
	"iter"
	"maps"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// ownPath is the file name given to the schema itself, as opposed to its imports. Clients use the same name.
const ownPath = "default"

// A Schema is a parsed Protobuf schema.
type Schema struct {
	file                  linker.Result
	symbols               *symbols
	canonical, normalized string
}

// Parse parses a .proto file, or a FileDescriptorProto in base64. The schema may import the built-in files and its
// referenced files. The sequence refs yields the path and text of each referenced file.
func Parse(text string, refs iter.Seq2[string, string]) (s *Schema, err error) {
	defer func() {
		// The libraries expect valid compiler output, and may panic on the arbitrary input that a client can send.
		if cause := recover(); cause != nil {
			s, err = nil, fmt.Errorf("the schema cannot be compiled: %.500v", cause)
		}
	}()
	sources := maps.Collect(refs)
	if s, err = parse(text, sources); err != nil {
		return nil, err
	}
	if s.canonical != text {
		// Parse the canonical text too, and return that result, because that text is what the registry stores and
		// parses later.
		if s, err = parse(s.canonical, sources); err != nil {
			return nil, fmt.Errorf("in the canonical text: %w", err)
		}
	}
	s.normalized, err = s.symbols.print(s.file, style{normalized: true})
	return s, err
}

func parse(text string, sources map[string]string) (*Schema, error) {
	c := newCompiler(sources)
	file, err := c.compile(ownPath, text)
	if err != nil {
		return nil, err
	}
	canonical, err := c.symbols.print(file, style{})
	return &Schema{file: file, symbols: c.symbols, canonical: canonical}, err
}

// Canonical returns the text in the layout of Confluent's registry, without comments.
func (s *Schema) Canonical() string { return s.canonical }

// Normalized returns the text with full type names, and with sorted imports, fields, constants and options.
func (s *Schema) Normalized() string { return s.normalized }

// WithoutExtensions returns the canonical text without extensions, extension ranges, and custom options other than
// Confluent's.
func (s *Schema) WithoutExtensions() (string, error) {
	return s.symbols.print(s.file, style{withoutExtensions: true})
}

// Serialized returns the FileDescriptorProto in base64. Options that no import defines are left out.
func (s *Schema) Serialized() (string, error) {
	file := proto.Clone(s.file.FileDescriptorProto())
	eachOptions(file.ProtoReflect(), func(options protoreflect.Message) { setUninterpreted(options, nil) })
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(file)
	return base64.StdEncoding.EncodeToString(data), err
}
