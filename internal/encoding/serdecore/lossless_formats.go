// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"encoding"
	jsonv1 "encoding/json"
	"encoding/json/v2"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/lossless"
)

var (
	packFormat = &lossless.Format{Tag: "msgpack", Own: func(t reflect.Type, _ bool) (bool, error) { return packsItself(t), nil }, Hidden: hiddenInPack}
	jsonFormat = &lossless.Format{Tag: "json", Own: keepsOwnJSON, Hidden: hiddenInJSON}
)

// repeated returns a name that is in the list twice, or "".
func repeated(names []string) string {
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			return name
		}
	}
	return ""
}

func hiddenInPack(t reflect.Type) string {
	var names []string
	written, embedded := packFields(t)
	for _, f := range written {
		names = append(names, f.name)
	}
	for _, f := range embedded { // of two fields with the same name, the library decodes into the later one
		if i := slices.IndexFunc(written, func(w packField) bool { return w.name == f.name }); i >= 0 && written[i].index <= f.index {
			return f.name
		}
	}
	return repeated(names)
}

func hiddenInJSON(t reflect.Type) string { return repeated(jsonNames(t, nil)) }

// jsonNames lists the names of a struct's fields, with those of the structs that it embeds.
func jsonNames(t reflect.Type, within []reflect.Type) (names []string) {
	for f := range t.Fields() {
		tag := f.Tag.Get("json")
		name, options, _ := strings.Cut(tag, ",")
		inner := pointee(f.Type)
		switch embeds := f.Anonymous && name == "" || strings.Contains(options, "embed"); {
		case tag == "-":
		case embeds && inner.Kind() == reflect.Struct:
			if !slices.Contains(within, inner) {
				names = append(names, jsonNames(inner, append(within, t))...)
			}
		case name != "" && f.IsExported():
			names = append(names, name)
		case f.IsExported():
			names = append(names, f.Name)
		}
	}
	return names
}

var jsonReaders = []reflect.Type{
	reflect.TypeFor[json.UnmarshalerFrom](), reflect.TypeFor[jsonv1.Unmarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](),
}

// keepsOwnJSON reports whether t has methods to both marshal and unmarshal itself. Marshaling alone does not count,
// because such a type is decoded field by field.
func keepsOwnJSON(t reflect.Type, addressable bool) (bool, error) {
	if !ownJSON(t) {
		return false, checkJSONKeys(t)
	}
	if !addressable && !slices.ContainsFunc(jsonWriters, t.Implements) {
		return false, fmt.Errorf("its marshaling methods have pointer receivers, and are not called inside a map: use *%v", t)
	}
	promoted := promotedMarshalText
	if reflect.PointerTo(t).Implements(reflect.TypeFor[jsonv1.Marshaler]()) {
		promoted = promotedMarshalJSON
	}
	if err := checkNotPromoted(t, promoted); err != nil {
		return false, err
	}
	if slices.ContainsFunc(jsonReaders, reflect.PointerTo(t).Implements) {
		return true, nil
	}
	return false, readsOwnJSON(t)
}

// checkJSONKeys rejects a map whose keys cannot be the names of an object.
func checkJSONKeys(t reflect.Type) error {
	if t.Kind() != reflect.Map {
		return nil
	}
	kinds := []reflect.Kind{reflect.Struct, reflect.Array, reflect.Bool, reflect.Pointer}
	if key := t.Key(); slices.Contains(kinds, key.Kind()) && !ownJSON(pointee(key)) {
		return fmt.Errorf("its keys of type %v have no MarshalText", key)
	}
	return nil
}

// readsOwnJSON checks that the JSON of t's zero value can be decoded again.
func readsOwnJSON(t reflect.Type) (err error) {
	defer func() { _ = recover() }() // a method may panic on a zero value
	if text, bad := json.Marshal(reflect.New(t).Interface(), writing); bad == nil && json.Unmarshal(text, reflect.New(t).Interface(), reading) != nil {
		return fmt.Errorf("it marshals itself as %.40s, but has no UnmarshalJSON or UnmarshalText method to decode that", text)
	}
	return nil
}
