// SPDX-License-Identifier: Apache-2.0

package storeformat

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/vmihailenco/msgpack/v5"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

// maxFields is the number of paths after which Fields stops descending into structs.
const maxFields = 10_000

// Fields maps the path of each field in a MessagePack, JSON or protobuf value, such as ".Items[].Price", to its type.
// The value itself has the path "". Paths use the encoded names: struct tags, or protobuf field numbers. Fields returns
// nil for other encodings.
//
// A hash of the result is stored (see [Encoding.Name]), so the result for a given type must not change.
func (v Version) Fields() map[string]string {
	format, _, _ := strings.Cut(v.Name, "(")
	w := walker{format: format, fields: map[string]string{}, within: map[any]bool{}}
	t := bare(v.Type)
	switch m, ok := reflect.TypeAssert[proto.Message](reflect.New(t)); {
	case ok && format == "protobuf":
		w.message(m.ProtoReflect().Descriptor(), "")
	case marshalers[format] != nil:
		w.value(t, "")
	default:
		return nil
	}
	return w.fields
}

// marshalers lists, by format, the interfaces through which a type provides its own encoding.
var marshalers = map[string][]reflect.Type{
	"json": {reflect.TypeFor[json.Marshaler](), reflect.TypeFor[encoding.TextMarshaler]()},
	"msgpack": {
		reflect.TypeFor[msgpack.CustomEncoder](), reflect.TypeFor[msgpack.Marshaler](),
		reflect.TypeFor[encoding.BinaryMarshaler](), reflect.TypeFor[encoding.TextMarshaler](),
	},
}

// bare returns the type behind a pointer or an opt.V, which add only a null.
func bare(t reflect.Type) reflect.Type {
	if nullable.IsOpt(t) {
		t = t.Field(0).Type
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

type walker struct {
	format string
	fields map[string]string
	within map[any]bool // the types that the walk is inside
}

// inside calls the given function to visit the parts of typ. It does not do so if typ is already being visited, which
// means that typ is recursive.
func (w *walker) inside(typ any, walk func()) {
	if !w.within[typ] && len(w.fields) < maxFields {
		w.within[typ] = true
		walk()
		delete(w.within, typ)
	}
}

func (w *walker) value(t reflect.Type, path string) {
	if w.format == "json" || t.Kind() == reflect.Pointer { // within MessagePack an opt.V is a struct
		t = bare(t)
	}
	elements := func() { w.value(t.Elem(), path+"[]") }
	switch kind := t.Kind(); {
	case slices.ContainsFunc(marshalers[w.format], reflect.PointerTo(t).Implements):
		w.fields[path] = t.String()
		if path == "" { // the name of the encoding already contains the type's name
			w.fields[path] = "custom"
		}
	case kind == reflect.Struct:
		w.fields[path] = "struct"
		w.inside(t, func() { w.structure(t, path) })
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		w.fields[path] = "bytes"
	case kind == reflect.Slice:
		w.fields[path] = "list"
		w.inside(t, elements)
	case kind == reflect.Array:
		w.fields[path] = fmt.Sprintf("list of %d", t.Len())
		w.inside(t, elements)
	case kind == reflect.Map:
		w.fields[path] = "map"
		w.inside(t, func() { w.value(t.Key(), path+"[key]"); elements() })
	case kind == reflect.Int || kind == reflect.Uint:
		w.fields[path] = kind.String() + "64"
	default:
		w.fields[path] = kind.String()
	}
}

func (w *walker) structure(t reflect.Type, path string) {
	var written []string
	positional := false
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get(w.format), ",")
		has := func(option string) bool { return slices.Contains(strings.Split(options, ","), option) }
		switch inner := bare(f.Type); {
		case f.Name == "_msgpack":
			positional = has("as_array") || has("asArray")
		case name == "-" || !f.IsExported() && !f.Anonymous:
		case f.Anonymous && inner.Kind() == reflect.Struct && (name == "" || w.format == "msgpack") && !has("noinline"):
			w.inside(inner, func() { w.structure(inner, path) })
		default:
			name = cmp.Or(name, f.Name)
			if w.format == "json" { // JSON matches names case-insensitively
				name = strings.ToLower(name)
			}
			written = append(written, name)
			w.value(f.Type, path+"."+name)
			if has("string") {
				w.fields[path+"."+name] += " as a string"
			}
		}
	}
	if positional {
		w.fields[path] = "array of " + strings.Join(written, ", ")
	}
}

func (w *walker) message(m protoreflect.MessageDescriptor, path string) {
	w.fields[path] = "struct"
	w.inside(m.FullName(), func() {
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			at := path + "." + strconv.Itoa(int(f.Number()))
			if f.Cardinality() == protoreflect.Repeated {
				w.fields[at] = "list"
				at += "[]"
			}
			w.fields[at] = f.Kind().String()
			if f.Message() != nil {
				w.message(f.Message(), at)
			}
		}
	})
}
