// SPDX-License-Identifier: Apache-2.0

package lossless

import (
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

// maxDepth ends the walk through a value that contains itself.
const maxDepth = 20_000

var errDeep = fmt.Errorf("the value contains itself, or is nested more than %d deep", maxDepth)

// A walk goes through one value, to take its notes or to restore it from them. Both go the same way, so they find the
// same paths.
type walk struct {
	plan      *Plan
	restoring bool
	notes     []note
	texts     []byte // the memory of the notes that are taken
	zone      []byte // of the times without a note
	needed    bool   // a note says more than the encoding does
	inKey     bool   // the walk is in the key of a map
	depth     int
	err       error
}

// enter reports whether the walk goes on one level down. The caller then decrements depth when it is back.
func (w *walk) enter() bool {
	if w.depth == maxDepth {
		w.err = errDeep
	}
	if w.err == nil {
		w.depth++
	}
	return w.err == nil
}

// value walks through v, which is addressable.
func (w *walk) value(p *part, v reflect.Value, path uint64) {
	if p == nil || !w.enter() {
		return
	}
	switch p.kind {
	case isStruct:
		for _, f := range p.fields {
			if f.name == "" {
				w.value(f.part, v.Field(f.index), path)
			} else {
				w.value(f.part, v.Field(f.index), byName(path, f.name))
			}
		}
	case isTime:
		t, _ := reflect.TypeAssert[*time.Time](v.Addr())
		w.instant(t, path)
		w.time(t, path)
	case isDuration:
		w.duration(v, path)
	case isAny:
		if restored := w.dynamic(v.Interface(), path); w.restoring && restored != nil {
			v.Set(reflect.ValueOf(restored))
		}
	case isMembers:
		members, _ := reflect.TypeAssert[map[string]any](v)
		w.members(members, path)
	case isList:
		for i := range v.Len() {
			w.value(p.elem, v.Index(i), byNumber(path, uint64(i)))
		}
	case isMap:
		w.entries(p, v, path)
	case isPointer, isOpt:
		if held, ok := content(v); ok {
			w.value(p.elem, held, path)
		}
	case losesEmpty, losesNil, losesPresent:
		w.value(p.elem, v, w.flag(p, v, path))
	}
	w.depth--
}

// content returns what a pointer, an interface or an opt.V holds.
func content(v reflect.Value) (held reflect.Value, ok bool) {
	if v.Kind() == reflect.Struct {
		return v.Field(0), v.Field(1).Bool()
	}
	return v.Elem(), !v.IsNil()
}

// flag notes or restores that v is empty, nil or present. It returns the path of what is in v.
func (w *walk) flag(p *part, v reflect.Value, path uint64) uint64 {
	k := p.kind
	at := byName(path, flagNames[k])
	if w.restoring {
		if text, ok := w.find(at); ok && len(text) == 0 { // a note with a text is that of a map's entry of this name
			set(k, v)
		}
	} else if has(k, v) || p.asked && !v.IsNil() && v.Interface().(zeroer).IsZero() {
		w.note(at, w.texts, false)
		w.needed = true
	}
	if k == losesPresent { // what it holds may have this flag too
		return byName(path, "*")
	}
	return path
}

var flagNames = [...]string{losesEmpty: "#empty", losesNil: "#nil", losesPresent: "#present"}

func has(k kind, v reflect.Value) bool {
	switch k {
	case losesEmpty:
		return !v.IsNil() && v.Len() == 0
	case losesNil:
		return v.IsNil()
	default:
		held, ok := content(v)
		return ok && (held.IsZero() || holdsNull(held))
	}
}

// holdsNull reports whether v is a chain of pointers, interfaces and opt.V that ends in a nil or in none.
func holdsNull(v reflect.Value) bool {
	for range maxDepth {
		switch {
		case v.Kind() == reflect.Slice || v.Kind() == reflect.Map:
			return v.IsNil()
		case v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface && !nullable.IsOpt(v.Type()):
			return false
		}
		inner, ok := content(v)
		if !ok {
			return true
		}
		v = inner
	}
	return false
}

// set gives v its flag. A later version of the type may have another kind of value there, which stays as it is.
func set(k kind, v reflect.Value) {
	switch {
	case k == losesNil:
		v.SetZero()
	case v.Kind() == reflect.Struct:
		v.Field(1).SetBool(true)
	case !v.IsNil():
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
	default:
		v.Set(reflect.New(v.Type().Elem()))
	}
}

// entries walks through a map. Restoring replaces the map, because its keys may change.
func (w *walk) entries(p *part, v reflect.Value, path uint64) {
	if v.Len() == 0 {
		return
	}
	key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	var restored reflect.Value
	if w.restoring {
		restored = reflect.MakeMapWithSize(v.Type(), v.Len())
	}
	for all := v.MapRange(); all.Next(); {
		key.SetIterKey(all)
		value.SetIterValue(all)
		at := byKey(path, key)
		w.inKey = true
		w.value(p.key, key, byName(at, "#key"))
		w.inKey = false
		if w.value(p.elem, value, at); w.restoring {
			restored.SetMapIndex(key, value)
		}
	}
	if w.restoring {
		v.Set(restored)
	}
}
