// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

// An api collects a module's exported declarations, one per line.
type api struct {
	pkg   string
	lines []string
	// leaks are the declarations that mention an internal type. Programs can neither name such a type nor look it up
	// with go doc.
	leaks []string
}

// add adds a declaration to a.lines, or to a.leaks if it mentions an internal type.
func (a *api) add(p *printer, format string, args ...any) {
	line := a.pkg + ": " + fmt.Sprintf(format, args...)
	if p.internal {
		a.leaks = append(a.leaks, line)
	} else {
		a.lines = append(a.lines, line)
	}
	p.internal = false
}

func (a *api) object(obj types.Object) {
	p := &printer{params: map[*types.TypeParam]string{}}
	switch obj := obj.(type) {
	case *types.Const:
		a.add(p, "const %s %s = %s", obj.Name(), p.typ(obj.Type()), obj.Val().ExactString())
	case *types.Var:
		a.add(p, "var %s %s", obj.Name(), p.typ(obj.Type()))
	case *types.Func:
		a.add(p, "func %s%s", obj.Name(), p.signature(obj.Signature()))
	case *types.TypeName:
		switch t := obj.Type().(type) {
		case *types.Alias:
			params := p.typeParams(t.TypeParams())
			a.add(p, "type %s%s = %s", obj.Name(), params, p.typ(t))
		case *types.Named:
			a.named(p, obj.Name(), t)
		}
	}
}

// named lists a type with its fields and methods, including promoted ones.
func (a *api) named(p *printer, name string, t *types.Named) {
	params := p.typeParams(t.TypeParams())
	var args string
	if n := t.TypeParams().Len(); n > 0 {
		args = "[" + strings.Join(letters[:n], ", ") + "]"
	}
	switch u := t.Underlying().(type) {
	case *types.Struct:
		a.add(p, "type %s%s struct", name, params)
		if isValue(t) && types.Comparable(ofInts(t)) {
			a.add(p, "comparable %s", name)
		}
		for f := range fields(u) {
			a.add(p, "field %s.%s %s", name, f.Name(), p.typ(f.Type()))
		}
	case *types.Interface:
		a.iface(p, name, params, u)
		return
	default:
		a.add(p, "type %s%s %s", name, params, p.typ(u))
	}
	values := types.NewMethodSet(t)
	for sel := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		m := sel.Obj().(*types.Func)
		if !m.Exported() {
			continue
		}
		receiver := "*" + name
		if values.Lookup(m.Pkg(), m.Name()) != nil {
			receiver = name
		}
		p.method(m, t)
		a.add(p, "method (%s%s) %s%s", receiver, args, m.Name(), p.signature(sel.Type().(*types.Signature)))
	}
}

// iface lists an interface. An interface that programs can implement, or use as a constraint, must not gain methods, so
// it is listed as a single line. Any other interface gets one line per method.
func (a *api) iface(p *printer, name, params string, u *types.Interface) {
	whole := p.typ(u)
	theirs := !p.internal
	for m := range u.Methods() {
		theirs = theirs && m.Exported()
	}
	p.internal = false
	if theirs {
		a.add(p, "type %s%s %s", name, params, whole)
		return
	}
	a.add(p, "type %s%s interface", name, params)
	for m := range u.Methods() {
		if m.Exported() {
			a.add(p, "method (%s) %s%s", name, m.Name(), p.signature(m.Signature()))
		}
	}
}

// fields yields the exported fields of a struct, including those of embedded structs.
func fields(s *types.Struct) func(func(*types.Var) bool) {
	return func(yield func(*types.Var) bool) {
		for f := range s.Fields() {
			if f.Exported() && !yield(f) {
				return
			}
			if inner, ok := f.Type().Underlying().(*types.Struct); ok && f.Embedded() {
				for f := range fields(inner) {
					if !yield(f) {
						return
					}
				}
			}
		}
	}
}

// isValue reports whether programs handle a type by value, and so might compare it. That is false only if the type has
// methods and all of them have pointer receivers.
func isValue(t *types.Named) bool {
	return types.NewMethodSet(t).Len() > 0 || types.NewMethodSet(types.NewPointer(t)).Len() == 0
}

// ofInts instantiates a generic type with int for each type parameter. Since int is comparable, the result shows
// whether the rest of the type is comparable.
func ofInts(t *types.Named) types.Type {
	if t.TypeParams().Len() == 0 {
		return t
	}
	args := slices.Repeat([]types.Type{types.Typ[types.Int]}, t.TypeParams().Len())
	made, err := types.Instantiate(nil, t, args, false)
	if err != nil {
		return t
	}
	return made
}
