// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"encoding"
	jsonv1 "encoding/json"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

// jsonShape returns an error if JSON cannot represent t, so that the problem is found before the first record.
func jsonShape(t reflect.Type, key bool) error {
	w := jsonWalker{key: key, seen: map[reflect.Type]bool{}}
	if err := w.walk(t, t.String()); err != nil {
		return fmt.Errorf("serde: %w for %v: %w", ErrNone, t, err)
	}
	return nil
}

type jsonWalker struct {
	key  bool // no field may be left out
	seen map[reflect.Type]bool
}

func (w jsonWalker) walk(t reflect.Type, path string) error {
	if nullable.IsOpt(t) {
		return w.walk(nullable.Present(t), path)
	}
	if w.seen[t] || ownJSON(t) {
		return nil
	}
	w.seen[t] = true
	switch t.Kind() {
	case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
		return fmt.Errorf("%s is of kind %v", path, t.Kind())
	case reflect.Pointer:
		return w.walk(t.Elem(), path)
	case reflect.Slice, reflect.Array, reflect.Map:
		return w.walk(t.Elem(), path+"[]")
	case reflect.Struct:
		return w.structure(t, path)
	}
	return nil
}

func (w jsonWalker) structure(t reflect.Type, path string) error {
	_, err := json.Marshal(reflect.New(t).Interface(), writing)
	if bad, ok := errors.AsType[*json.SemanticError](err); ok && bad.GoType == t && bad.Err != nil {
		return fmt.Errorf("%s: %s", path, plain(bad.Err))
	}
	for f := range t.Fields() {
		switch {
		case f.Tag.Get("json") != "-":
			if f.IsExported() || f.Anonymous {
				if err := w.walk(f.Type, path+"."+f.Name); err != nil {
					return err
				}
			}
		case w.key:
			return fmt.Errorf("%s.%s is not encoded, but a key must include all its fields", path, f.Name)
		}
	}
	return nil
}

var jsonWriters = []reflect.Type{
	reflect.TypeFor[json.MarshalerTo](), reflect.TypeFor[jsonv1.Marshaler](), reflect.TypeFor[encoding.TextAppender](), reflect.TypeFor[encoding.TextMarshaler](),
}

// ownJSON reports whether t has its own JSON or text marshaling methods.
func ownJSON(t reflect.Type) bool {
	return slices.ContainsFunc(jsonWriters, reflect.PointerTo(t).Implements)
}
