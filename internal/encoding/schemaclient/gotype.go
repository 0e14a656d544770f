// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

// A Field is a struct field with its name in a serialization format.
type Field struct {
	Name    string
	Type    reflect.Type
	Options []string // of its tag
}

// Fields returns the fields of a struct, named by the given struct tag, including the fields of embedded structs. An
// outer field hides an inner one.
func Fields(t reflect.Type, tag string) (all []Field) {
	names, queue := map[string]bool{}, []reflect.Type{t}
	for i := 0; i < len(queue); i++ {
		for f := range queue[i].Fields() {
			parts := strings.Split(f.Tag.Get(tag), ",")
			name, options, inner := cmp.Or(parts[0], f.Name), parts[1:], nullable.Present(f.Type)
			embedded := f.Anonymous && parts[0] == "" || slices.Contains(options, embedOption[tag])
			switch {
			case f.Tag.Get(tag) == "-":
			case embedded && inner.Kind() == reflect.Struct:
				if !slices.Contains(queue, inner) {
					queue = append(queue, inner)
				}
			case f.IsExported() && !names[name]:
				names[name] = true
				all = append(all, Field{name, f.Type, options})
			}
		}
	}
	return all
}

var embedOption = map[string]string{"avro": "inline", "json": "embed"}

// ShortName returns a name without its namespace.
func ShortName(full string) string { return full[strings.LastIndexByte(full, '.')+1:] }
