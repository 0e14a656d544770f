// SPDX-License-Identifier: Apache-2.0

package protobuf

import (
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/registry/internal/schema/compare"
)

// A checker has one method for each compatibility rule. In all of them, r is the reader's element and w the writer's.
type checker struct{ *compare.Walk[container] }

type fieldsByNumber = map[protoreflect.FieldNumber]protoreflect.FieldDescriptor

// Incompatibilities returns the reasons why reader cannot read the data of writer.
func Incompatibilities(reader, writer *Schema) []string {
	return compare.Run[container](reader.file, writer.file, func(walk *compare.Walk[container], r, w container) { checker{walk}.check(r, w) })
}

func (c checker) check(r, w container) {
	if message, ok := r.(protoreflect.MessageDescriptor); ok {
		c.message(message, w.(protoreflect.MessageDescriptor))
	} else if r.FullName() != w.FullName() {
		c.Fail("PACKAGE_CHANGED", nil, "the reader's package is %q, the writer's %q", r.FullName(), w.FullName())
	}
	c.Spend(r.Messages().Len() + w.Messages().Len())
	read := indexed(r.Messages(), protoreflect.MessageDescriptor.Name)
	for _, m := range all(w.Messages()) {
		switch name := m.Name(); {
		case m.IsMapEntry():
		case read[name] == nil:
			c.Fail("MESSAGE_REMOVED", compare.At{string(name)}, "the reader lacks the writer's message %s", m.FullName())
		default:
			c.Compare(read[name], m, string(name))
		}
	}
}

// indexed returns a list as a map, because lookups in the linker's lists take linear time.
func indexed[T any, K comparable](l list[T], key func(T) K) map[K]T {
	index := make(map[K]T, l.Len())
	for _, e := range all(l) {
		index[key(e)] = e
	}
	return index
}

func place(f protoreflect.FieldDescriptor) compare.At {
	number := strconv.Itoa(int(f.Number()))
	if o := oneofOf(f); o != nil {
		return compare.At{string(o.Name()), number}
	}
	return compare.At{number}
}

func (c checker) message(r, w protoreflect.MessageDescriptor) {
	c.Spend(r.Fields().Len() + w.Fields().Len())
	read, written := indexed(r.Fields(), protoreflect.FieldDescriptor.Number), indexed(w.Fields(), protoreflect.FieldDescriptor.Number)
	for _, f := range all(r.Fields()) {
		if old := written[f.Number()]; old != nil {
			c.field(f, old, place(f))
		} else if f.Cardinality() == protoreflect.Required {
			c.Fail("REQUIRED_FIELD_ADDED", place(f), "the reader requires the field %s, and the writer lacks it", f.Name())
		}
	}
	for _, f := range all(w.Fields()) {
		if read[f.Number()] == nil && f.Cardinality() == protoreflect.Required {
			c.Fail("REQUIRED_FIELD_REMOVED", place(f), "the writer requires the field %s, and the reader lacks it", f.Name())
		}
	}
	for _, members := range byOneof(all(r.Fields())) {
		c.readersOneof(members, written)
	}
	oneofs := indexed(r.Oneofs(), protoreflect.OneofDescriptor.Name)
	for _, members := range byOneof(all(w.Fields())) {
		c.writersOneof(members, read, oneofs[oneofOf(members[0]).Name()] != nil)
	}
}

// readersOneof checks the fields of one of the reader's oneofs. It fails if the writer could set more than one of these
// fields at the same time.
func (c checker) readersOneof(members []protoreflect.FieldDescriptor, written fieldsByNumber) {
	var together []protoreflect.Name
	plain, seen := 0, map[protoreflect.OneofDescriptor]bool{}
	for _, f := range members {
		switch old := written[f.Number()]; {
		case old == nil:
		case oneofOf(old) == nil:
			plain, together = plain+1, append(together, old.Name())
		case !seen[oneofOf(old)]:
			seen[oneofOf(old)], together = true, append(together, old.Name())
		}
	}
	if len(together) < 2 {
		return
	}
	errorType := "FIELD_MOVED_TO_EXISTING_ONEOF"
	if plain > 1 {
		errorType = "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
	}
	c.Fail(errorType, place(members[0])[:1], "the writer may set the fields %s together, and the reader's oneof keeps only one", together)
}

// writersOneof checks the fields of one of the writer's oneofs. The reader must have all of these fields, unless it has
// dropped the oneof entirely. The flag known says whether the reader has a oneof of the same name.
func (c checker) writersOneof(members []protoreflect.FieldDescriptor, read fieldsByNumber, known bool) {
	known = known || slices.ContainsFunc(members, func(f protoreflect.FieldDescriptor) bool { return read[f.Number()] != nil })
	for _, f := range members {
		if known && read[f.Number()] == nil {
			c.Fail("ONEOF_FIELD_REMOVED", place(f), "the reader lacks the field %s of the writer's oneof", f.Name())
		}
	}
}

func (c checker) field(r, w protoreflect.FieldDescriptor, at compare.At) {
	changed := func(errorType string) {
		c.Fail(errorType, at, "the reader's field %s is %s, the writer's %s", r.Name(), describe(r), describe(w))
	}
	switch {
	case r.IsMap() != w.IsMap(), r.Kind() != w.Kind() && (r.Message() != nil || w.Message() != nil):
		changed("FIELD_KIND_CHANGED")
	case r.IsMap():
		c.field(r.MapKey(), w.MapKey(), at)
		c.field(r.MapValue(), w.MapValue(), at)
	case r.Message() != nil && localName(r.Message()) != localName(w.Message()):
		changed("FIELD_NAMED_TYPE_CHANGED")
	case r.Message() != nil:
		// Compare only imported message types here. The schema's own messages are compared where they are declared.
		own := r.Message().ParentFile().Path() == ownPath && w.Message().ParentFile().Path() == ownPath
		if !own && !c.Fits(r.Message(), w.Message()) {
			c.Fail("FIELD_NAMED_TYPE_CHANGED", at, "the reader's %s cannot read the writer's", r.Message().FullName())
			c.Compare(r.Message(), w.Message(), at...)
		}
	case encoding(r) != encoding(w):
		changed("FIELD_SCALAR_KIND_CHANGED")
	case encoding(r) != protoreflect.BytesKind && label(r) != label(w) && label(r) != "" && label(w) != "":
		changed("FIELD_NUMERIC_LABEL_CHANGED")
	}
}

// encoding returns a representative kind for f's scalar type. Types that can read each other's data get the same kind.
func encoding(f protoreflect.FieldDescriptor) protoreflect.Kind {
	switch f.Kind() {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	default:
		return f.Kind()
	}
}

// localName returns the name of a message without its package.
func localName(m protoreflect.MessageDescriptor) string {
	return strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
}

func describe(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return "a map"
	case f.Message() != nil:
		return f.Kind().String() + " " + string(f.Message().FullName())
	}
	return strings.TrimSpace(label(f) + " " + f.Kind().String())
}
