// SPDX-License-Identifier: Apache-2.0

package lossless

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/google/uuid"
)

// When JSON is decoded into an any, the result is a bool, a string, a json.Number, a []any or a map[string]any. If the
// any held another type, a note next to the encoded value records that type. For example, []map[string]int is recorded
// as codeSlice, codeMap, and the index of int in basicTypes.
const (
	codeSlice   = '['
	codeMap     = '{'
	codePointer = '*'
)

// basicTypes are stored by their index, so only append to this list.
var basicTypes = []reflect.Type{
	reflect.TypeFor[any](), reflect.TypeFor[bool](), reflect.TypeFor[string](), reflect.TypeFor[json.Number](),
	reflect.TypeFor[int](), reflect.TypeFor[int8](), reflect.TypeFor[int16](), reflect.TypeFor[int32](), reflect.TypeFor[int64](),
	reflect.TypeFor[uint](), reflect.TypeFor[uint8](), reflect.TypeFor[uint16](), reflect.TypeFor[uint32](), reflect.TypeFor[uint64](),
	reflect.TypeFor[float32](), reflect.TypeFor[float64](),
	reflect.TypeFor[time.Time](), reflect.TypeFor[time.Duration](), reflect.TypeFor[uuid.UUID](),
}

// dynamic walks the value of an any. When restoring, it returns v converted to its original type, and otherwise v.
func (w *walk) dynamic(v any, path uint64) any {
	if !w.enter() {
		return v
	}
	defer func() { w.depth-- }()
	if w.restoring {
		if code, ok := w.find(byName(path, "#type")); ok {
			return w.converted(v, code, path)
		}
	}
	switch held := v.(type) {
	case nil, bool, string, json.Number:
		return v
	case map[string]any:
		if w.members(held, path); held != nil {
			return v
		}
	case []any:
		for i, element := range held {
			if restored := w.dynamic(element, byNumber(path, uint64(i))); w.restoring {
				held[i] = restored
			}
		}
		if held != nil {
			return v
		}
	}
	if !w.restoring {
		w.noteType(v, path)
	}
	return v
}

func (w *walk) members(members map[string]any, path uint64) {
	for name, member := range members {
		if restored := w.dynamic(member, byName(path, name)); w.restoring {
			members[name] = restored
		}
	}
}

func (w *walk) noteType(v any, path uint64) {
	t := reflect.TypeOf(v)
	code, ok := appendType(w.texts, t)
	if !ok {
		w.err = fmt.Errorf("an any holds a %v, which would come back as another type: give the field that type, or put only numbers, "+
			"strings, booleans, times, and slices and maps of them into it", t)
		return
	}
	w.note(byName(path, "#type"), code, false)
	w.needed = true
	if p := w.plan.partOf(t); p != nil {
		addressable := reflect.New(t).Elem()
		addressable.Set(reflect.ValueOf(v))
		w.value(p, addressable, byName(path, "*"))
	}
}

// converted converts a value that JSON has decoded into an any to the type that code describes.
func (w *walk) converted(v any, code []byte, path uint64) any {
	t := typeOf(code)
	if t == nil {
		w.err = errDamaged
		return v
	}
	typed := reflect.New(t)
	text, err := json.Marshal(v)
	if err == nil {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		err = d.Decode(typed.Interface())
	}
	if err != nil {
		w.err = err
	}
	w.value(w.plan.partOf(t), typed.Elem(), byName(path, "*"))
	return typed.Elem().Interface()
}

// partOf returns the part of the plan for a type found in an any. The type must be one that appendType can describe.
func (p *Plan) partOf(t reflect.Type) *part {
	known, ok := p.dynamic.Load(t)
	if !ok {
		made, _ := (&planner{Format: p.format, parts: map[place]*part{}}).plan(t, "", true) // cannot fail for these types
		known, _ = p.dynamic.LoadOrStore(t, made)
	}
	return known.(*part)
}

// maxLevels limits the nesting of a type. Damaged notes could otherwise create countless types, which are never freed.
const maxLevels = 8

func appendType(dst []byte, t reflect.Type) (_ []byte, ok bool) {
	for range maxLevels {
		switch i := slices.Index(basicTypes, t); {
		case i >= 0:
			return append(dst, byte(i)), true
		case t.Name() != "":
			return nil, false
		case t.Kind() == reflect.Slice:
			dst = append(dst, codeSlice)
		case t.Kind() == reflect.Pointer:
			dst = append(dst, codePointer)
		case t.Kind() == reflect.Map && t.Key() == reflect.TypeFor[string]():
			dst = append(dst, codeMap)
		default:
			return nil, false
		}
		t = t.Elem()
	}
	return nil, false
}

// typeOf returns the type that code describes, or nil if the code is damaged.
func typeOf(code []byte) reflect.Type {
	last := len(code) - 1
	if last < 0 || last >= maxLevels || int(code[last]) >= len(basicTypes) {
		return nil
	}
	t := basicTypes[code[last]]
	for _, level := range slices.Backward(code[:last]) {
		switch level {
		case codeSlice:
			t = reflect.SliceOf(t)
		case codePointer:
			t = reflect.PointerTo(t)
		case codeMap:
			t = reflect.MapOf(reflect.TypeFor[string](), t)
		default:
			return nil
		}
	}
	return t
}
