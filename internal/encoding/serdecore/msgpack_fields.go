// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// A packField is a field of a struct as the msgpack library sees it.
type packField struct {
	name, alias string
	t           reflect.Type
	index       int // of the field in the outermost struct
}

// packFields returns the fields that the library encodes for a struct, in order. An embedded struct is flattened into
// its fields, unless one of their names is already taken. The second result lists the flattened structs, because the
// library also decodes them under their own names.
func packFields(t reflect.Type) (written, embedded []packField) {
	taken := func(f packField) bool {
		named := func(other packField) bool { return other.name == f.name }
		return slices.ContainsFunc(written, named) || slices.ContainsFunc(embedded, named)
	}
	for f := range t.Fields() {
		options := strings.Split(f.Tag.Get("msgpack"), ",")
		one := packField{name: cmp.Or(options[0], f.Name), t: f.Type, index: f.Index[0]}
		if one.name == "-" || !f.IsExported() && !f.Anonymous {
			continue
		}
		for _, option := range options[1:] {
			if alias, ok := strings.CutPrefix(option, "alias:"); ok {
				one.alias = alias
			}
		}
		if inner := pointee(f.Type); f.Anonymous && inner.Kind() == reflect.Struct && !packsItself(inner) && !slices.Contains(options[1:], "noinline") {
			if fields, _ := packFields(inner); slices.Contains(options[1:], "inline") || !slices.ContainsFunc(fields, taken) {
				for _, field := range fields {
					field.index = one.index
					written = append(written, field)
				}
				embedded = append(embedded, one)
				continue
			}
		}
		written = append(written, one)
	}
	return written, embedded
}

// packsItself reports whether t has a custom encoding: its own methods, or functions that the program has registered
// with the library.
func packsItself(t reflect.Type) bool {
	if t.Name() == "" && t.Kind() != reflect.Struct {
		return false
	}
	return marshalsItself(t) || registered(t) || isExtension(t)
}

func isExtension(t reflect.Type) bool {
	defer func() { _ = recover() }() // a field's methods may panic on a zero value
	b, err := msgpack.Marshal(reflect.New(t).Interface())
	return err == nil && len(b) > 0 && msgpcode.IsExt(b[0])
}
