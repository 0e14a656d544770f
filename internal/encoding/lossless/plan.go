// SPDX-License-Identifier: Apache-2.0

// Package lossless makes a value come back from a store or a repartition topic as it went in, where its encoding alone
// would lose a part of it.
//
// Some parts are small and can be described: the zone of a time, the type of a number in an any, an empty slice that
// is left out. They are written as notes before the encoded value, and applied to the decoded one. A type that would lose
// anything else is rejected. docs/reference/store.md has the format.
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
	// Tag is the key of its struct tags.
	Tag string
	// Own reports whether a type encodes itself, or why it could not be read back. Where a value is not addressable, the
	// methods of its pointer are not called.
	Own func(t reflect.Type, addressable bool) (bool, error)
	// Hidden returns the name of a field of a struct that another field of that name hides, or "".
	Hidden func(t reflect.Type) string
	// Precision is the unit, in Avro, of which the schema keeps all multiples in UTC times; 0: it may keep no time.
	Precision time.Duration
}

// isAvro reports whether the format cuts times and durations to the units of a schema, and has no nil slice or map.
func (f *Format) isAvro() bool { return f.Tag == "avro" }

// isJSON reports whether the format writes the offset of a time, any value of an any, and an opt.V as its value.
func (f *Format) isJSON() bool { return f.Tag == "json" }

// A Plan finds the notes of one type's values. It is safe for concurrent use.
type Plan struct {
	format  *Format
	root    *part
	dynamic sync.Map // reflect.Type: *part, of the types that were met in an any
}

// A part is a place in a type at or below which there may be something to note. The nil part has nothing.
type part struct {
	kind   kind
	elem   *part
	key    *part   // of a map
	fields []field // of a struct
	asked  bool    // of losesPresent: the encoding asks the pointer's IsZero whether to leave it out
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
	// These stand before the part of the same value.
	losesEmpty   // an empty slice or map comes back nil
	losesNil     // a nil comes back as another value
	losesPresent // a pointer or an opt.V comes back absent if it holds a null or a zero
)

type field struct {
	index int
	name  string // "": its fields count as those of the outer struct
	part  *part
}

// For returns the plan of t, nil if its values need no notes, or an error that says what they would lose.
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
	notable bool // a type that contains itself has parts even if this is false
}

type place struct {
	t           reflect.Type
	addressable bool
}

func (p *planner) noting(k kind, elem *part) *part {
	p.notable = true
	return &part{kind: k, elem: elem}
}

// plan returns the part of t, which is found at path.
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

// collection puts before the part of a slice, an array or a map what it loses when it has no elements.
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

// omissions puts before the part of a field what the field loses by being left out or embedded.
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
		if asked := strings.Contains(options, "omit") && f.Type.Implements(reflect.TypeFor[zeroer]()); asked || f.Anonymous {
			inner = p.noting(losesPresent, inner)
			inner.asked = asked
		}
	default:
	}
	return inner
}

// holdsNothing reports whether an unexported field of a struct has no data that a program could miss.
func holdsNothing(of reflect.Type, f reflect.StructField) bool {
	locks := []reflect.Type{reflect.TypeFor[sync.Mutex](), reflect.TypeFor[sync.RWMutex]()}
	return f.Name == "_" || f.Type.Size() == 0 || slices.Contains(locks, f.Type) || slices.Contains(locks, of) ||
		strings.HasPrefix(f.Type.PkgPath(), "google.golang.org/protobuf/") ||
		reflect.PointerTo(of).Implements(reflect.TypeFor[proto.Message]()) && (f.Name == "sizeCache" || f.Name == "unknownFields")
}
