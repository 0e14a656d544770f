// SPDX-License-Identifier: Apache-2.0

package quickpack

import (
	"bytes"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tinylib/msgp/msgp"
)

// A field is a field of a struct, or of a struct that it embeds.
type field struct {
	name    string
	encoded []byte // the encoded name; empty if structs are encoded as arrays
	within  []int  // index path to the embedded struct, or nil
	index   int
	plan    *Plan
	isEmpty func(reflect.Value) bool // nil without omitempty
}

var usualTag = regexp.MustCompile(`^[\w-]*(,omitempty)?$`)

func (p *Plan) planStruct(t reflect.Type) {
	var names []string // includes embedded structs, which the library also decodes by their own names
	for f := range t.Fields() {
		tag := f.Tag.Get("msgpack")
		name, omit := strings.CutSuffix(tag, ",omitempty")
		ok := true
		switch {
		case !usualTag.MatchString(tag) || f.Name == "_msgpack":
			return
		case name == "-" || !f.IsExported() && !f.Anonymous:
		case f.Anonymous:
			names, ok = append(names, f.Name), tag == "" && p.embed(f)
		default:
			ok = p.addField(f, name, omit && !p.rules.Arrays)
		}
		if !ok {
			return
		}
	}
	for _, f := range p.fields {
		names, p.omits = append(names, f.name), p.omits || f.isEmpty != nil
	}
	if slices.Sort(names); len(slices.Compact(names)) < len(names) { // with duplicate names, the library's result depends on the field order
		return
	}
	p.mode, p.head = asStruct, msgp.AppendMapHeader(nil, uint32(len(p.fields)))
	if p.rules.Arrays {
		p.head = msgp.AppendArrayHeader(nil, uint32(len(p.fields)))
	}
	if p.rules.Sorted {
		slices.SortFunc(p.fields, func(a, b field) int { return bytes.Compare(a.encoded, b.encoded) })
	}
}

// embed adds the fields of an embedded struct. It reports whether that struct has a plan.
func (p *Plan) embed(f reflect.StructField) bool {
	inner := p.rules.plan(f.Type)
	for _, one := range inner.fields {
		one.within = slices.Concat(f.Index, one.within)
		p.fields = append(p.fields, one)
	}
	return inner.mode == asStruct
}

// addField adds a field, and reports whether the plan supports it.
func (p *Plan) addField(f reflect.StructField, name string, omit bool) bool {
	if name == "" {
		name = f.Name
	}
	one := field{name: name, index: f.Index[0], plan: p.rules.plan(f.Type)}
	if !p.rules.Arrays {
		one.encoded = msgp.AppendString(nil, name)
	}
	if omit {
		one.isEmpty = emptiness(f.Type)
	}
	p.fields = append(p.fields, one)
	return !omit || one.isEmpty != nil
}

// emptiness returns the function that decides whether an omitempty field of type t is empty, as the msgpack library
// does. It returns nil if the library would call a method or inspect struct fields to decide that.
func emptiness(t reflect.Type) func(reflect.Value) bool {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return func(v reflect.Value) bool {
			at, _ := reflect.TypeAssert[time.Time](v)
			return at.IsZero()
		}
	case kind == reflect.Struct || t.Implements(reflect.TypeFor[interface{ IsZero() bool }]()):
		return nil
	case kind == reflect.Array || kind == reflect.Slice || kind == reflect.Map:
		return func(v reflect.Value) bool { return v.Len() == 0 }
	}
	return reflect.Value.IsZero
}

// holder returns the struct that declares the field: v, or one that it embeds.
func (f *field) holder(v reflect.Value) reflect.Value {
	if f.within == nil {
		return v
	}
	return v.FieldByIndex(f.within)
}

func (f *field) isLeftOut(v reflect.Value) bool {
	return f.isEmpty != nil && f.isEmpty(f.holder(v).Field(f.index))
}

func (p *Plan) appendStruct(dst []byte, v reflect.Value) (_ []byte, ok bool) {
	if ok = true; p.omits {
		dst = msgp.AppendMapHeader(dst, p.written(v))
	} else {
		dst = append(dst, p.head...)
	}
	for i := 0; ok && i < len(p.fields); i++ {
		if f := &p.fields[i]; !p.omits || !f.isLeftOut(v) {
			dst, ok = f.plan.Append(append(dst, f.encoded...), f.holder(v).Field(f.index))
		}
	}
	return dst, ok
}

// written returns the number of fields that are not left out.
func (p *Plan) written(v reflect.Value) (n uint32) {
	for i := range p.fields {
		if !p.fields[i].isLeftOut(v) {
			n++
		}
	}
	return n
}

func (p *Plan) readStruct(src []byte, v reflect.Value) (rest []byte, ok bool) {
	left := uint32(len(p.fields))
	if rest, ok = bytes.CutPrefix(src, p.head); !ok && !p.rules.Arrays {
		var err error
		left, rest, err = msgp.ReadMapHeaderBytes(src)
		ok = err == nil
	}
	for i := 0; ok && left > 0 && i < len(p.fields); i++ {
		if f := &p.fields[i]; bytes.HasPrefix(rest, f.encoded) {
			rest, ok = f.plan.Read(rest[len(f.encoded):], f.holder(v).Field(f.index))
			left--
		}
	}
	return rest, ok && left == 0
}
