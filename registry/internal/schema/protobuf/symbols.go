// SPDX-License-Identifier: Apache-2.0

package protobuf

import (
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
)

// symbols holds the facts about a schema and its imports that the printer needs.
type symbols struct {
	names           map[protoreflect.FullName]bool // the full names of all elements and packages
	extensions      protoregistry.Types
	declaredEntries map[protoreflect.FullName]bool // the map entry types that the text declares as explicit messages
}

func newSymbols() *symbols {
	return &symbols{names: map[protoreflect.FullName]bool{}, declaredEntries: map[protoreflect.FullName]bool{}}
}

func (s *symbols) add(file protoreflect.FileDescriptor) {
	for name := file.Package(); name != ""; name = name.Parent() {
		s.names[name] = true
	}
	_ = walk.Descriptors(file, func(d protoreflect.Descriptor) error {
		s.names[d.FullName()] = true
		return nil
	})
	for _, f := range extensionsIn(file) {
		// Ignore duplicates: a schema that comes as a descriptor is added a second time, after its conversion to text.
		_ = s.extensions.RegisterExtension(dynamicpb.NewExtensionType(f))
	}
}

// keywords lists the words with which the printed name of a type must not begin.
var keywords = strings.Fields(`double float int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string bytes
	group map message enum oneof option optional required repeated reserved extend extensions stream`)

// shortName returns the shortest name that refers to d from within scope. The name of an element in another package
// always includes that package.
func (s *symbols) shortName(d, scope protoreflect.Descriptor) string {
	parts := strings.Split(string(d.FullName()), ".")
	start := len(parts) - 1
	if d.ParentFile().Package() != scope.ParentFile().Package() {
		start = 0
	}
	for ; start >= 0; start-- {
		home := scope.FullName()
		for home != "" && !s.names[home.Append(protoreflect.Name(parts[start]))] {
			home = home.Parent()
		}
		if string(home) == strings.Join(parts[:start], ".") && !slices.Contains(keywords, parts[start]) {
			return strings.Join(parts[start:], ".")
		}
	}
	return "." + string(d.FullName())
}

// A container is a file or a message.
type container interface {
	protoreflect.Descriptor
	Messages() protoreflect.MessageDescriptors
	Enums() protoreflect.EnumDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

func extensionsIn(c container) []protoreflect.FieldDescriptor {
	found := all(c.Extensions())
	for _, m := range all(c.Messages()) {
		found = append(found, extensionsIn(m)...)
	}
	return found
}

type list[T any] interface {
	Len() int
	Get(int) T
}

// all returns the elements of one of protoreflect's lists.
func all[T any](l list[T]) []T {
	elements := make([]T, l.Len())
	for i := range elements {
		elements[i] = l.Get(i)
	}
	return elements
}
