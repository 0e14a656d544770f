// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"go/types"
	"strings"
)

// letters replace the names of type parameters, by position, because the real names are not part of the API.
var letters = []string{"A", "B", "C", "D", "E", "F", "G", "H"}

// A printer formats types for the API list. It omits the names of parameters.
type printer struct {
	params   map[*types.TypeParam]string
	named    int  // the number of letters assigned so far
	internal bool // the printer has met an internal type, which programs cannot name
}

// typeParams assigns letters to type parameters, and formats them with their constraints.
func (p *printer) typeParams(list *types.TypeParamList) string {
	if list.Len() == 0 {
		return ""
	}
	for t := range list.TypeParams() {
		p.params[t] = letters[p.named]
		p.named++
	}
	var parts []string
	for t := range list.TypeParams() {
		parts = append(parts, p.params[t]+" "+p.typ(t.Constraint()))
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

// method gives the type parameters of a method's receiver the same letters as those of the receiver's type. go/types
// treats them as distinct objects.
func (p *printer) method(m *types.Func, of *types.Named) {
	p.named = of.TypeParams().Len()
	place := 0
	for t := range m.Signature().RecvTypeParams().TypeParams() {
		p.params[t] = letters[place]
		place++
	}
}

func (p *printer) signature(s *types.Signature) string {
	text := p.typeParams(s.TypeParams()) + "(" + p.tuple(s.Params(), s.Variadic()) + ")"
	switch s.Results().Len() {
	case 0:
		return text
	case 1:
		return text + " " + p.typ(s.Results().At(0).Type())
	}
	return text + " (" + p.tuple(s.Results(), false) + ")"
}

func (p *printer) tuple(t *types.Tuple, variadic bool) string {
	var parts []string
	for v := range t.Variables() {
		parts = append(parts, p.typ(v.Type()))
	}
	if variadic {
		last := len(parts) - 1
		parts[last] = "..." + strings.TrimPrefix(parts[last], "[]")
	}
	return strings.Join(parts, ", ")
}

func (p *printer) typ(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		return p.name(t)
	case *types.TypeParam:
		if name, ok := p.params[t]; ok {
			return name
		}
		return t.Obj().Name()
	case *types.Pointer:
		return "*" + p.typ(t.Elem())
	case *types.Slice:
		return "[]" + p.typ(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), p.typ(t.Elem()))
	case *types.Map:
		return "map[" + p.typ(t.Key()) + "]" + p.typ(t.Elem())
	case *types.Chan:
		return [...]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}[t.Dir()] + p.typ(t.Elem())
	case *types.Signature:
		return "func" + p.signature(t)
	case *types.Struct:
		var parts []string
		for f := range t.Fields() {
			parts = append(parts, f.Name()+" "+p.typ(f.Type()))
		}
		return "struct{" + strings.Join(parts, "; ") + "}"
	case *types.Interface:
		return p.iface(t)
	case *types.Union:
		var parts []string
		for term := range t.Terms() {
			tilde := ""
			if term.Tilde() {
				tilde = "~"
			}
			parts = append(parts, tilde+p.typ(term.Type()))
		}
		return strings.Join(parts, " | ")
	default:
		return t.String() // a basic type
	}
}

// name formats a named type with its package.
func (p *printer) name(t *types.Named) string {
	obj := t.Origin().Obj()
	name := obj.Name()
	if pkg := obj.Pkg(); pkg != nil {
		p.internal = p.internal || isInternal(pkg.Path())
		name = short(pkg) + "." + name
	}
	if t.TypeArgs().Len() == 0 {
		return name
	}
	var args []string
	for a := range t.TypeArgs().Types() {
		args = append(args, p.typ(a))
	}
	return name + "[" + strings.Join(args, ", ") + "]"
}

// iface formats all methods of an interface, including embedded ones, sorted by name.
func (p *printer) iface(t *types.Interface) string {
	if t.Empty() {
		return "any"
	}
	var parts []string
	for m := range t.Methods() {
		parts = append(parts, m.Name()+p.signature(m.Signature()))
	}
	for e := range t.EmbeddedTypes() {
		if _, ok := e.Underlying().(*types.Interface); !ok || len(parts) == 0 {
			parts = append(parts, p.typ(e))
		}
	}
	return "interface{" + strings.Join(parts, "; ") + "}"
}
