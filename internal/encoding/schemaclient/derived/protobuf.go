// SPDX-License-Identifier: Apache-2.0

package derived

import (
	"encoding/base64"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// protobufFormat writes proto2 rather than proto3, because proto2 lets every field be unset, and allows two names that
// differ only in case or underscores.
type protobufFormat struct{}

var protobufKinds = map[Kind]protoreflect.Kind{
	Bool: protoreflect.BoolKind, Long: protoreflect.Int64Kind, Double: protoreflect.DoubleKind,
	Text: protoreflect.StringKind, Bytes: protoreflect.BytesKind,
}

func (protobufFormat) reduce(t Type) Type {
	if protobufKinds[t.Kind] == 0 {
		return t.general()
	}
	return t
}

func (protobufFormat) collide(_, _ Type) bool { return false }

// separator joins an identifier and a kind. It cannot occur in an identifier, where it would be escaped.
const separator = "_x_"

// protobufName returns the name of the Protobuf field for a branch, which is one of the types of a JSON field. The
// first branch has the field's identifier, and later branches add their kind as a suffix.
func (b *branch) protobufName() string {
	if b == b.field.branches[0] {
		return b.field.identifier
	}
	return b.field.identifier + separator + string(b.Kind)
}

// protobufNumber returns the field number of a branch. Number 1 is reserved for absentField.
func (b *branch) protobufNumber() protowire.Number { return protowire.Number(b.number + 1) }

func (protobufFormat) print(name string, root *record) string {
	file := &descriptorpb.FileDescriptorProto{Name: new("default"), Package: new(namespace)}
	file.MessageType = append(file.MessageType, message("."+namespace, name, root))
	for _, kind := range []Kind{Digits, Verbatim} {
		file.MessageType = append(file.MessageType, &descriptorpb.DescriptorProto{
			Name: new(wrappers[kind]), Field: []*descriptorpb.FieldDescriptorProto{messageField(wrapped, 1, protoreflect.StringKind, false)},
		})
	}
	data, _ := proto.MarshalOptions{Deterministic: true}.Marshal(file) // it has no required field
	return base64.StdEncoding.EncodeToString(data)
}

func message(parent, name string, r *record) *descriptorpb.DescriptorProto {
	m := &descriptorpb.DescriptorProto{Name: &name}
	m.Field = append(m.Field, messageField(absentField, 1, protoreflect.StringKind, true))
	for _, b := range r.branches {
		kind, scalar := protobufKinds[b.Kind]
		if !scalar {
			kind = protoreflect.MessageKind
		}
		f := messageField(b.protobufName(), b.protobufNumber(), kind, b.Kind == List)
		if b.of != nil {
			nested := message(parent+"."+name, b.field.identifier+separator+strings.ToUpper(string(b.Kind)), b.of)
			m.NestedType, f.TypeName = append(m.NestedType, nested), new(parent+"."+name+"."+nested.GetName())
		} else if !scalar {
			f.TypeName = new("." + namespace + "." + wrappers[b.Kind])
		}
		m.Field = append(m.Field, f)
	}
	return m
}

func messageField(name string, number protowire.Number, kind protoreflect.Kind, repeated bool) *descriptorpb.FieldDescriptorProto {
	label := descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL
	if repeated {
		label = descriptorpb.FieldDescriptorProto_LABEL_REPEATED
	}
	return &descriptorpb.FieldDescriptorProto{Name: &name, Number: new(int32(number)), Type: new(descriptorpb.FieldDescriptorProto_Type(kind)), Label: &label}
}

func (protobufFormat) parse(text string) (string, *record) {
	var given descriptorpb.FileDescriptorProto
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil || proto.Unmarshal(data, &given) != nil || given.GetPackage() != namespace || len(given.MessageType) == 0 {
		return "", nil
	}
	given.Name = new("default")
	file, err := protodesc.NewFile(&given, nil)
	root := &record{}
	if err != nil || file.Syntax() != protoreflect.Proto2 || !readMessage(root, file.Messages().Get(0)) {
		return "", nil
	}
	return string(file.Messages().Get(0).Name()), root
}

func readMessage(r *record, m protoreflect.MessageDescriptor) bool {
	fields := m.Fields()
	if first := fields.ByNumber(1); first == nil || first.Name() != absentField || !first.IsList() || first.Kind() != protoreflect.StringKind {
		return false
	}
	for number := 2; number <= fields.Len(); number++ {
		given := fields.ByNumber(protowire.Number(number))
		if given == nil {
			return false
		}
		id, t := string(given.Name()), Type{Kind: protobufKind(given)}
		first := strings.TrimSuffix(id, separator+string(t.Kind))
		if first != id && slices.ContainsFunc(r.fields, func(f *field) bool { return f.identifier == first }) {
			id = first
		}
		name, ok := nameOf(id)
		b := r.add(r.field(name), t)
		if !ok || t.Kind == "" || b.protobufName() != string(given.Name()) || b.of != nil && !readMessage(b.of, given.Message()) {
			return false
		}
	}
	return true
}

// protobufKind returns "" for a field that is never derived.
func protobufKind(f protoreflect.FieldDescriptor) Kind {
	switch m := f.Message(); {
	case f.Cardinality() == protoreflect.Required || f.ContainingOneof() != nil || f.IsMap() || f.Kind() == protoreflect.GroupKind:
		return ""
	case m != nil && m.Parent() == f.Parent() && f.IsList():
		return List
	case m != nil && m.Parent() == f.Parent():
		return Object
	case f.IsList():
		return ""
	case m != nil:
		value := m.Fields().ByNumber(1)
		for kind, name := range wrappers {
			if string(m.Name()) == name && m.Fields().Len() == 1 && value != nil && value.Name() == wrapped && protobufKind(value) == Text {
				return kind
			}
		}
	}
	for kind, scalar := range protobufKinds {
		if scalar == f.Kind() {
			return kind
		}
	}
	return ""
}

func (f protobufFormat) encode(dst []byte, r *row) []byte {
	for _, name := range r.absent {
		dst = appendField(dst, 1, []byte(name))
	}
	for _, c := range slices.DeleteFunc(r.cells, func(c cell) bool { return c.branch == nil }) {
		switch number := c.protobufNumber(); c.Kind {
		case Bool, Long:
			dst = protowire.AppendVarint(protowire.AppendTag(dst, number, protowire.VarintType), uint64(integerOf(c)))
		case Double:
			dst = protowire.AppendFixed64(protowire.AppendTag(dst, number, protowire.Fixed64Type), bitsOf(c.value))
		case Bytes:
			dst = appendField(dst, number, bytesOf(c.value))
		case Digits, Verbatim:
			dst = appendField(dst, number, appendField(nil, 1, c.value))
		case Object, List:
			for _, inner := range c.rows {
				dst = appendField(dst, number, f.encode(nil, inner))
			}
		default:
			dst = appendField(dst, number, c.value.Text())
		}
	}
	return dst
}

func appendField(dst []byte, number protowire.Number, data []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(dst, number, protowire.BytesType), data)
}
