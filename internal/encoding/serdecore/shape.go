// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"encoding"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/vmihailenco/msgpack/v5"
)

// A shape is the information that the MessagePack serde needs about a type.
type shape struct {
	layout    string // for a key: names and types of all fields, in order
	maps      bool   // the type contains a map
	unsorted  bool   // it contains a map that the encoder does not sort
	recursive bool   // it is recursive
	methods   bool   // it contains a type with its own marshal methods
}

// shapeOf returns the shape of t, or an error if MessagePack cannot encode t as a key or as a value.
func shapeOf(t reflect.Type, key bool) (shape, error) {
	w := walker{key: key, state: map[typeUse]visit{}}
	if err := w.walk(t, t.String(), true); err != nil {
		return shape{}, fmt.Errorf("serde: %w for %v: %w", ErrNone, t, err)
	}
	w.shape.layout = w.layout.String()
	return w.shape, nil
}

var (
	timeType = reflect.TypeFor[time.Time]()
	uuidType = reflect.TypeFor[uuid.UUID]()
)

type visit int8

const (
	unseen visit = iota
	within       // the walk has entered the type and not left it yet
	done
)

type walker struct {
	key    bool
	shape  shape
	layout strings.Builder
	state  map[typeUse]visit
}

// A typeUse is a type together with its addressability, which decides whether the encoder can call its pointer methods.
type typeUse struct {
	t           reflect.Type
	addressable bool
}

// walk checks the type t, which is found at the given path. If t is addressable there, the encoder can also call the
// methods of *t.
func (w *walker) walk(t reflect.Type, path string, addressable bool) error {
	if own, err := w.own(t, path, addressable); own || err != nil {
		return err
	}
	switch t.Kind() {
	case reflect.String, reflect.Bool,
		reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		w.layout.WriteString(t.Kind().String())
		return nil
	case reflect.Float32, reflect.Float64:
		return w.notInKey(path, "a float")
	case reflect.Array:
		fmt.Fprintf(&w.layout, "[%d]", t.Len())
		return w.walk(t.Elem(), path+"[]", addressable)
	case reflect.Slice:
		if err := w.notInKey(path, "a slice"); err != nil {
			return err
		}
		return w.nested(typeUse{t, true}, func() error { return w.walk(t.Elem(), path+"[]", true) })
	case reflect.Map:
		return w.mapping(t, path)
	case reflect.Pointer:
		return w.pointer(t, path)
	case reflect.Struct:
		return w.nested(typeUse{t, addressable}, func() error { return w.structure(t, path, addressable) })
	}
	return fmt.Errorf("%s is of kind %v", path, t.Kind())
}

// notInKey returns an error if the walk is checking a key type, and nil for a value type.
func (w *walker) notInKey(path, what string) error {
	if w.key {
		return fmt.Errorf("%s is %s, which is not canonical in a key", path, what)
	}
	return nil
}

// nested calls the given function to check the contents of a type, unless they are already checked. It detects
// recursive types.
func (w *walker) nested(at typeUse, inside func() error) error {
	switch seen := w.state[at]; {
	case seen == within:
		w.shape.recursive = true
		return nil
	case seen == done && !w.key: // a key's layout needs every occurrence
		return nil
	}
	w.state[at] = within
	err := inside()
	w.state[at] = done
	return err
}

func (w *walker) mapping(t reflect.Type, path string) error {
	if err := w.notInKey(path, "a map"); err != nil {
		return err
	}
	w.shape.maps = true
	if t.Key() != reflect.TypeFor[string]() ||
		t.Elem() != reflect.TypeFor[string]() && t.Elem() != reflect.TypeFor[bool]() {
		w.shape.unsorted = true
	}
	if t.Key().Kind() == reflect.Pointer {
		return fmt.Errorf("%s has pointers for keys", path)
	}
	return w.nested(typeUse{t, false}, func() error {
		if err := w.walk(t.Key(), path+"[key]", false); err != nil {
			return err
		}
		return w.walk(t.Elem(), path+"[]", false)
	})
}

func (w *walker) pointer(t reflect.Type, path string) error {
	if err := w.notInKey(path, "a pointer"); err != nil {
		return err
	}
	if t.Elem().Kind() == reflect.Pointer {
		return fmt.Errorf("%s is a pointer to a pointer", path)
	}
	return w.walk(t.Elem(), path, true)
}

func (w *walker) structure(t reflect.Type, path string, addressable bool) error {
	names := map[string]bool{}
	w.layout.WriteString("{")
	for f := range t.Fields() {
		name, err := w.field(t, f, path)
		if err != nil {
			return err
		}
		if name == "" {
			continue
		}
		if names[name] {
			return fmt.Errorf("%s has two fields named %q", path, name)
		}
		names[name] = true
		if len(names) > 1 {
			w.layout.WriteString("; ")
		}
		w.layout.WriteString(f.Name + " ")
		if err := w.walk(f.Type, path+"."+f.Name, addressable); err != nil {
			return err
		}
	}
	w.layout.WriteString("}")
	if len(names) == 0 && t.NumField() > 0 {
		return fmt.Errorf("%s has fields, but none that is exported", path)
	}
	return nil
}

// field returns the encoded name of f, or "" if f is not encoded.
func (w *walker) field(t reflect.Type, f reflect.StructField, path string) (string, error) {
	name, options, _ := strings.Cut(f.Tag.Get("msgpack"), ",")
	path += "." + f.Name
	switch {
	case f.Name == "_msgpack" || f.Name == "_":
		return "", nil // options for the struct, or padding
	case name == "-" || !f.IsExported() && !f.Anonymous:
		if w.key {
			return "", fmt.Errorf("%s is not encoded, so keys that differ only in this field would be equal", path)
		}
		return "", nil
	case strings.Contains(options, "intern"):
		return "", fmt.Errorf("%s is tagged as interned, which is not supported", path)
	case !f.IsExported() && f.Type.Kind() != reflect.Struct:
		return "", fmt.Errorf("%s is embedded and not exported, so it cannot be decoded", path)
	case f.Anonymous && embeds(f.Type, t, map[reflect.Type]bool{}):
		return "", fmt.Errorf("%s embeds the struct that it is in", path)
	case name == "":
		name = f.Name
	}
	return name, nil
}

// embeds reports whether t is or embeds the second type, directly or indirectly. The encoder would recurse forever on a
// struct that embeds itself.
func embeds(t, outer reflect.Type, seen map[reflect.Type]bool) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == outer {
		return true
	}
	if t.Kind() != reflect.Struct || seen[t] {
		return false
	}
	seen[t] = true
	for f := range t.Fields() {
		if f.Anonymous && embeds(f.Type, outer, seen) {
			return true
		}
	}
	return false
}

// A marshalling is an interface by which a type encodes itself inside MessagePack.
type marshalling struct {
	encode, decode reflect.Type
	promoted       func(reflect.Type) bool
}

// marshallings lists the interfaces in the order in which the encoder tries them.
var marshallings = [...]marshalling{
	{reflect.TypeFor[msgpack.CustomEncoder](), reflect.TypeFor[msgpack.CustomDecoder](), promotedEncodeMsgpack},
	{reflect.TypeFor[msgpack.Marshaler](), reflect.TypeFor[msgpack.Unmarshaler](), promotedMarshalMsgpack},
	{marshalerType, unmarshalerType, promotedMarshalBinary},
	{reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](), promotedMarshalText},
}

// own reports whether t encodes itself, so that its contents need no check.
func (w *walker) own(t reflect.Type, path string, addressable bool) (bool, error) {
	if t == timeType {
		w.layout.WriteString("time")
		return true, nil
	}
	switch t.Kind() {
	case reflect.Pointer:
		return false, nil // the walk continues with the element type
	case reflect.Interface:
		return false, nil
	}
	p := reflect.PointerTo(t)
	if p.Implements(messageType) {
		return false, fmt.Errorf("%s is a protobuf message inside another type", path)
	}
	w.shape.methods = w.shape.methods || marshalsItself(t)
	for _, m := range marshallings {
		if !p.Implements(m.encode) {
			continue
		}
		switch {
		case !p.Implements(m.decode):
			return false, fmt.Errorf("%s implements %v, but not %v", path, m.encode, m.decode)
		case !addressable && !t.Implements(m.encode):
			return false, fmt.Errorf("%s has marshaling methods with pointer receivers, which cannot be called inside a map", path)
		}
		if err := checkNotPromoted(t, m.promoted); err != nil {
			return false, fmt.Errorf("%s: %w", path, err)
		}
		w.layout.WriteString(t.String())
		return true, nil
	}
	return false, nil
}
