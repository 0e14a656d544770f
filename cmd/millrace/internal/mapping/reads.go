// SPDX-License-Identifier: Apache-2.0

package mapping

import (
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

var variables = []string{"value", "event", "key", "headers", "text", "topic", "timestamp"}

// A read is a CEL expression's use of one field of a variable, or of the whole variable if field is "".
type read struct {
	variable, field string
	removed         bool // the expression removes the field, by calling without()
}

type reads []read

func (all reads) of(variable string) bool {
	return slices.ContainsFunc(all, func(r read) bool { return r.variable == variable })
}

// only reports whether the reads use no variables but the given ones.
func (all reads) only(variables ...string) bool {
	return !slices.ContainsFunc(all, func(r read) bool { return !slices.Contains(variables, r.variable) })
}

// readsOf returns every variable and field that an expression may read.
func readsOf(e ast.Expr) reads { return readsAmong(e, variables) }

func readsAmong(e ast.Expr, free []string) (all reads) {
	isFree := func(e ast.Expr) bool { return e.Kind() == ast.IdentKind && slices.Contains(free, e.AsIdent()) }
	if isFree(e) {
		return reads{{variable: e.AsIdent()}}
	}
	if from, field, ok := selection(e); ok && isFree(from) {
		return reads{{variable: from.AsIdent(), field: field}}
	}
	if from, names, ok := removal(e); ok && isFree(from) {
		for _, name := range names {
			all = append(all, read{from.AsIdent(), name, true})
		}
	}
	if e.Kind() == ast.ComprehensionKind {
		c := e.AsComprehension()
		inner := slices.DeleteFunc(slices.Clone(free), func(name string) bool {
			return name == c.IterVar() || name == c.IterVar2() || name == c.AccuVar()
		})
		return slices.Concat(readsAmong(c.IterRange(), free), readsAmong(c.AccuInit(), free),
			readsAmong(c.LoopCondition(), inner), readsAmong(c.LoopStep(), inner), readsAmong(c.Result(), inner))
	}
	for _, child := range e.(ast.NavigableExpr).Children() {
		all = append(all, readsAmong(child, free)...)
	}
	return all
}

// call returns the name of a call's function and its arguments, the receiver first. For anything else it returns "".
func call(e ast.Expr) (string, []ast.Expr) {
	if e.Kind() != ast.CallKind {
		return "", nil
	}
	c := e.AsCall()
	if c.IsMemberFunction() {
		return c.FunctionName(), slices.Concat([]ast.Expr{c.Target()}, c.Args())
	}
	return c.FunctionName(), c.Args()
}

// selection splits x.a, x.?a, x["a"] or has(x.a) into x and a.
func selection(e ast.Expr) (from ast.Expr, field string, ok bool) {
	if e.Kind() == ast.SelectKind {
		return e.AsSelect().Operand(), e.AsSelect().FieldName(), true
	}
	switch name, args := call(e); name {
	case operators.Index, operators.OptIndex, operators.OptSelect:
		field, ok = constantString(args[1])
		return args[0], field, ok
	}
	return nil, "", false
}

// removal splits x.without(names) into x and the names, if the names are constants.
func removal(e ast.Expr) (from ast.Expr, names []string, ok bool) {
	function, args := call(e)
	if function != "without" {
		return nil, nil, false
	}
	items := args[1:]
	if args[1].Kind() == ast.ListKind {
		items = args[1].AsList().Elements()
	}
	names = make([]string, len(items))
	for i, item := range items {
		if names[i], ok = constantString(item); !ok {
			return nil, nil, false
		}
	}
	return args[0], names, true
}

func constantString(e ast.Expr) (string, bool) {
	if e.Kind() != ast.LiteralKind {
		return "", false
	}
	text, ok := e.AsLiteral().(types.String)
	return string(text), ok
}

func isVariable(e ast.Expr, name string) bool {
	return e.Kind() == ast.IdentKind && e.AsIdent() == name
}

// concealed returns the fields that an expression hides, by passing them to sha256() or to without().
func concealed(root ast.NavigableExpr) (names []string) {
	for _, e := range ast.MatchDescendants(root, ast.FunctionMatcher("without")) {
		_, removed, _ := removal(e)
		names = append(names, removed...)
	}
	for _, hash := range ast.MatchDescendants(root, ast.FunctionMatcher("sha256")) {
		for _, e := range ast.MatchDescendants(hash, ast.AllMatcher()) {
			if _, field, ok := selection(e); ok && field != "after" && field != "before" {
				names = append(names, field)
			}
		}
	}
	return names
}
