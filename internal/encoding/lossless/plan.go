// SPDX-License-Identifier: Apache-2.0

// Package lossless makes a value come back unchanged from a store or a repartition topic, where its encoding alone
// would lose information.
//
// Some losses are small and can be described: the zone of a time, the type of a number in an any, an omitted empty
// slice. Each such description is a note. Notes are written before the encoded value, and applied to the decoded value.
// A type that would lose anything else is rejected. docs/reference/store.md describes the format.
package lossless

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

// A Format describes how an encoding treats types.
type Format struct {
	// Tag is the key of the encoding's struct tags.
	Tag string
	// Own reports whether a type has its own marshaling methods, or returns an error if its values could not be read
	// back. Methods with a pointer receiver do not count for a value that is not addressable.
	Own func(t reflect.Type, addressable bool) (bool, error)
	// Hidden returns the name of a struct field that is shadowed by another field of that name, or "".
	Hidden func(t reflect.Type) string
	// Precision applies to Avro, which truncates times. A UTC time that is a multiple of it needs no note. If it is 0,
	// every time may need one.
	Precision time.Duration
}

// isAvro reports whether the format is Avro, which truncates times and durations to the units of a schema, and has no
// nil slice or map.
func (f *Format) isAvro() bool { return f.Tag == "avro" }

// isJSON reports whether the format is JSON. JSON keeps the UTC offset of a time, allows values of all types in an any,
// and writes an opt.V as the value that it holds.
func (f *Format) isJSON() bool { return f.Tag == "json" }

// A Plan writes and applies the notes for values of one type. It is safe for concurrent use.
type Plan struct {
	format  *Format
	root    *part
	dynamic sync.Map // reflect.Type to *part, for the types found in an any
}

// A part is a node in the tree of a type, such as a field or an element, that may need notes. A nil part needs none.
type part struct {
	kind       kind
	elem       *part
	key        *part   // of a map
	fields     []field // of a struct
	usesIsZero bool    // for losesPresent: the encoding calls the pointer's IsZero to decide whether to omit it
}

type zeroer interface{ IsZero() bool }

type kind uint8

const (
	isStruct kind = iota
	isTime
	isDuration
	isAny
	isMembers // a map[string]any
	isList
	isMap
	isPointer
	isOpt
	// A part of these kinds marks a loss of its value. Its field elem describes that same value further.
	losesEmpty   // an empty slice or map comes back nil
	losesNil     // a nil comes back as another value
	losesPresent // a pointer or an opt.V comes back absent if it holds a null or a zero
)

type field struct {
	index int
	name  string // "": an embedded struct, whose fields count as fields of the outer struct
	part  *part
}

// For returns the plan for t, or nil if its values need no notes. It returns an error if they would lose something that
// notes cannot describe.
func For(t reflect.Type, f *Format) (*Plan, error) {
	p := planner{Format: f, parts: map[place]*part{}}
	root, err := p.plan(t, t.String(), true)
	if err != nil || !p.notable {
		return nil, err
	}
	return &Plan{format: f, root: root}, nil
}

type planner struct {
	*Format
	parts   map[place]*part
	notable bool // some value may need a note; having parts does not show that, since recursive types always do
}

type place struct {
	t           reflect.Type
	addressable bool
}

func (p *planner) noting(k kind, elem *part) *part {
	p.notable = true
	return &part{kind: k, elem: elem}
}

// plan returns the part for t. path describes its place in error messages.
func (p *planner) plan(t reflect.Type, path string, addressable bool) (*part, error) {
	at := place{t, addressable}
	if known, ok := p.parts[at]; ok {
		return known, nil
	}
	self := &part{}
	p.parts[at] = self
	made, err := p.make(t, path, addressable)
	if made == nil {
		p.parts[at] = nil
		return nil, err
	}
	*self = *made
	return self, err
}

func (p *planner) make(t reflect.Type, path string, addressable bool) (*part, error) {
	switch {
	case t == reflect.TypeFor[time.Time]():
		return p.noting(isTime, nil), nil
	case t == reflect.TypeFor[time.Duration]() && p.isAvro():
		return p.noting(isDuration, nil), nil
	case t == reflect.TypeFor[map[string]any]() && p.isJSON():
		return p.noting(isMembers, nil), nil
	case t == reflect.TypeFor[json.RawMessage]() && p.isJSON():
		return p.noting(losesNil, nil), nil
	case t.Kind() == reflect.Pointer:
		return p.holder(isPointer, t.Elem(), path)
	case nullable.IsOpt(t) && p.isJSON():
		return p.holder(isOpt, nullable.Present(t), path)
	case t.Kind() == reflect.Interface && !p.isJSON():
		return nil, nil
	case t.Kind() == reflect.Interface && t.NumMethod() > 0:
		return nil, fmt.Errorf("%s is an interface with methods, which cannot be read back: give it a concrete type", path)
	case t.Kind() == reflect.Interface:
		return p.noting(isAny, nil), nil
	}
	if own, err := p.Own(t, addressable); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	} else if own {
		return nil, nil
	}
	switch t.Kind() {
	case reflect.Struct:
		return p.structure(t, path, addressable)
	case reflect.Slice, reflect.Array:
		elem, err := p.plan(t.Elem(), path+"[]", addressable || t.Kind() == reflect.Slice)
		return p.collection(t, around(isList, elem)), err
	case reflect.Map:
		entries, err := p.mapping(t, path)
		return p.collection(t, entries), err
	default:
		return nil, nil
	}
}

// collection wraps the part of a slice or a map if the format loses the difference between nil and empty.
func (p *planner) collection(t reflect.Type, inner *part) *part {
	if !p.isAvro() || t.Kind() == reflect.Array {
		return inner
	}
	return p.noting(losesNil, inner)
}

func around(k kind, elem *part) *part {
	if elem == nil {
		return nil
	}
	return &part{kind: k, elem: elem}
}

// holder plans a pointer or an opt.V.
func (p *planner) holder(k kind, of reflect.Type, path string) (*part, error) {
	elem, err := p.plan(of, path, true)
	switch of.Kind() {
	case reflect.Slice, reflect.Map, reflect.Pointer, reflect.Interface:
	default:
		if !nullable.IsOpt(of) || !p.isJSON() {
			return around(k, elem), err
		}
	}
	return p.noting(losesPresent, around(k, elem)), err
}

func (p *planner) mapping(t reflect.Type, path string) (*part, error) {
	key, err := p.plan(t.Key(), path+"[key]", false)
	if err != nil {
		return nil, err
	}
	elem, err := p.plan(t.Elem(), path+"[]", false)
	if key == nil && elem == nil {
		return nil, err
	}
	return &part{kind: isMap, key: key, elem: elem}, err
}

func (p *planner) structure(t reflect.Type, path string, addressable bool) (*part, error) {
	if name := p.Hidden(t); name != "" {
		return nil, fmt.Errorf("%s has two fields named %q, and only one would be kept: rename the other", path, name)
	}
	var fields []field
	settings, _ := t.FieldByName("_msgpack")
	for f := range t.Fields() {
		tag := f.Tag.Get(p.Tag)
		name, options, _ := strings.Cut(tag, ",")
		embedded := f.Anonymous && nullable.Present(f.Type).Kind() == reflect.Struct
		switch {
		case tag == "-" || name == "-" && !p.isJSON():
			continue
		case f.IsExported() || embedded && f.Type.Kind() == reflect.Struct:
		case holdsNothing(t, f):
			continue
		default:
			return nil, fmt.Errorf("%s.%s is not exported and would be lost: export it, or tag it `%s:\"-\"` if it need not be kept", path, f.Name, p.Tag)
		}
		inner, err := p.plan(f.Type, path+"."+f.Name, addressable)
		if err != nil {
			return nil, err
		}
		if inner = p.omissions(f, options+settings.Tag.Get(p.Tag), inner); inner == nil {
			continue
		}
		if name == "" && embedded && inner.kind == isStruct {
			fields = append(fields, field{f.Index[0], "", inner})
		} else {
			fields = append(fields, field{f.Index[0], cmp.Or(name, f.Name), inner})
		}
	}
	if fields == nil {
		return nil, nil
	}
	return &part{kind: isStruct, fields: fields}, nil
}

// omissions wraps the part of a field if omitting or embedding the field loses information.
func (p *planner) omissions(f reflect.StructField, options string, inner *part) *part {
	omits := strings.Contains(options, "omitempty") || strings.Contains(options, "embed")
	switch f.Type.Kind() {
	case reflect.Slice, reflect.Map:
		if omits {
			return p.noting(losesEmpty, inner)
		}
	case reflect.Pointer:
		if f.Anonymous && !p.isJSON() {
			inner = p.noting(losesNil, inner)
		}
		if usesIsZero := strings.Contains(options, "omit") && f.Type.Implements(reflect.TypeFor[zeroer]()); usesIsZero || f.Anonymous {
			inner = p.noting(losesPresent, inner)
			inner.usesIsZero = usesIsZero
		}
	default:
	}
	return inner
}

// holdsNothing reports whether the unexported field f holds no user data, so that it can be ignored.
func holdsNothing(of reflect.Type, f reflect.StructField) bool {
	locks := []reflect.Type{reflect.TypeFor[sync.Mutex](), reflect.TypeFor[sync.RWMutex]()}
	return f.Name == "_" || f.Type.Size() == 0 || slices.Contains(locks, f.Type) || slices.Contains(locks, of) ||
		strings.HasPrefix(f.Type.PkgPath(), "google.golang.org/protobuf/") ||
		reflect.PointerTo(of).Implements(reflect.TypeFor[proto.Message]()) && (f.Name == "sizeCache" || f.Name == "unknownFields")
}
