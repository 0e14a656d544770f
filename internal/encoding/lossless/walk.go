// SPDX-License-Identifier: Apache-2.0

package lossless

import (
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

// maxDepth stops the walk through a cyclic value.
const maxDepth = 20_000

var errDeep = fmt.Errorf("the value contains itself, or is nested more than %d deep", maxDepth)

// A walk traverses one value, either to collect its notes (the details that the encoding loses) or to restore the value
// from them. Both directions share their code, so they compute the same path, or hash, for each place in the value.
type walk struct {
	plan      *Plan
	restoring bool
	notes     []note
	texts     []byte // backs the texts of the collected notes
	zone      []byte // the time zone of all times that have no note
	needed    bool   // some note holds information that the encoding loses
	inKey     bool   // the walk is in the key of a map
	depth     int
	err       error
}

// enter descends one level, and reports whether the walk may continue. If so, the caller must decrement depth
// afterwards.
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

// content returns the value inside a pointer, an interface or an opt.V.
func content(v reflect.Value) (held reflect.Value, ok bool) {
	if v.Kind() == reflect.Struct {
		return v.Field(0), v.Field(1).Bool()
	}
	return v.Elem(), !v.IsNil()
}

// flag records or restores that v is empty, nil or present. It returns the path for the content of v.
func (w *walk) flag(p *part, v reflect.Value, path uint64) uint64 {
	k := p.kind
	at := byName(path, flagNames[k])
	if w.restoring {
		if text, ok := w.find(at); ok && len(text) == 0 { // a note with text is a map entry's, not a flag
			set(k, v)
		}
	} else if has(k, v) || p.usesIsZero && !v.IsNil() && v.Interface().(zeroer).IsZero() {
		w.note(at, w.texts, false)
		w.needed = true
	}
	if k == losesPresent { // the content may have this flag too, and needs a different path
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

// holdsNull reports whether v is a chain of pointers, interfaces and opt.V that ends in a nil or an absent value.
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

// set makes v nil, empty or present, according to k. It leaves v unchanged if k does not apply to v's kind, which
// happens when the type has changed since the value was stored.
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
