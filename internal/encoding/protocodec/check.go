// SPDX-License-Identifier: Apache-2.0

package protocodec

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// readsLike maps each kind to a representative of the kinds that have the same wire encoding.
var readsLike = map[protoreflect.Kind]protoreflect.Kind{
	protoreflect.Int32Kind: protoreflect.Int64Kind, protoreflect.Uint32Kind: protoreflect.Int64Kind,
	protoreflect.Uint64Kind: protoreflect.Int64Kind, protoreflect.BoolKind: protoreflect.Int64Kind,
	protoreflect.EnumKind: protoreflect.Int64Kind, protoreflect.Sint32Kind: protoreflect.Sint64Kind,
	protoreflect.Sfixed32Kind: protoreflect.Fixed32Kind, protoreflect.Sfixed64Kind: protoreflect.Fixed64Kind,
	protoreflect.StringKind: protoreflect.BytesKind,
}

func encoding(f protoreflect.FieldDescriptor) protoreflect.Kind {
	return cmp.Or(readsLike[f.Kind()], f.Kind())
}

// checkFields rejects a field number that has different wire encodings in the two messages. Protobuf would silently
// leave such a field empty.
func checkFields(other, own protoreflect.MessageDescriptor, seen map[[2]protoreflect.FullName]bool) error {
	pair := [2]protoreflect.FullName{other.FullName(), own.FullName()}
	if seen[pair] {
		return nil
	}
	seen[pair] = true
	for _, f := range fields(own) {
		switch o := other.Fields().ByNumber(f.Number()); {
		case o == nil:
		case encoding(o) != encoding(f):
			return fmt.Errorf("field %d is of type %v, and %s of type %v", f.Number(), o.Kind(), f.FullName(), f.Kind())
		case f.Message() != nil:
			if err := checkFields(o.Message(), f.Message(), seen); err != nil {
				return err
			}
		}
	}
	return nil
}

func appendShape(dst []byte, m protoreflect.MessageDescriptor, seen map[protoreflect.FullName]bool) []byte {
	if m == nil || seen[m.FullName()] {
		return dst
	}
	seen[m.FullName()] = true
	dst = append(dst, '{')
	for _, f := range fields(m) {
		dst = appendShape(fmt.Appendf(dst, " %d:%d:%d", f.Number(), f.Kind(), f.Cardinality()), f.Message(), seen)
	}
	return append(dst, '}')
}

// fields returns the fields of m, sorted by number.
func fields(m protoreflect.MessageDescriptor) (all []protoreflect.FieldDescriptor) {
	for i := range m.Fields().Len() {
		all = append(all, m.Fields().Get(i))
	}
	slices.SortFunc(all, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	return all
}
