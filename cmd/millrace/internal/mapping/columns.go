// SPDX-License-Identifier: Apache-2.0

package mapping

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/envelope"
)

// An output is a column of the rows that a mapping's expression produces from a database table. Its name, type and
// inputs are derived from the expression and the table's columns, without looking at a row. So they are known even for
// a change event that has no row.
type output struct {
	change.Column
	copyOf string         // the input column that it copies, or ""
	eval   func() ref.Val // nil for a copy
	reads  reads
}

// nullType is the type of a constant null. It is compatible with every other type.
const nullType change.Type = "null"

// A shaper derives the output columns of an expression for a table.
type shaper struct {
	*scope
	*expression
	table envelope.Table
}

func (s shaper) outputs(e ast.Expr) ([]output, error) {
	if isVariable(e, "value") {
		all := make([]output, len(s.table.Columns))
		for i, c := range s.table.Columns {
			all[i] = s.copy(c.Name, c)
		}
		return all, nil
	}
	if e.Kind() == ast.MapKind {
		return s.literal(e.AsMap())
	}
	if from, names, ok := removal(e); ok {
		return s.without(from, names)
	}
	switch function, args := call(e); function {
	case operators.Add:
		all, err := s.outputs(args[0])
		added, errToo := s.outputs(args[1])
		for _, o := range added {
			all = put(all, o)
		}
		return all, errors.Join(err, errToo)
	case operators.Conditional:
		return s.choice(args[0], args[1], args[2])
	}
	return nil, errNoRow
}

var errNoRow = errors.New("the row of a change event can only be built from value, maps with constant names, +, without and ?: (to " +
	"turn the event into something else, write event in place of value)")

func (s shaper) copy(name string, c change.Column) output {
	o := output{Column: c, copyOf: c.Name, reads: reads{{variable: "value", field: c.Name}}}
	o.Name, o.Key = name, false
	return o
}

func find(all []output, name string) int {
	return slices.IndexFunc(all, func(o output) bool { return o.Name == name })
}

func put(all []output, o output) []output {
	if i := find(all, o.Name); i >= 0 {
		all[i] = o
		return all
	}
	return append(all, o)
}

func (s shaper) without(from ast.Expr, names []string) ([]output, error) {
	all, err := s.outputs(from)
	for _, name := range names {
		if err == nil && find(all, name) < 0 && s.table.Complete {
			err = s.table.NoColumn(name)
		}
	}
	return slices.DeleteFunc(all, func(o output) bool { return slices.Contains(names, o.Name) }), err
}

func (s shaper) literal(m ast.MapExpr) (all []output, err error) {
	for _, entry := range m.Entries() {
		name, ok := constantString(entry.AsMapEntry().Key())
		if !ok {
			return nil, errNoRow
		}
		e := entry.AsMapEntry().Value()
		if c, ok := s.column(e); ok && c.Name != "" {
			all = put(all, s.copy(name, c))
			continue
		}
		o := output{Column: change.Column{Name: name}, reads: readsOf(e)}
		if s.table.Typed {
			if o.Type = s.typeOf(e); o.Type == "" {
				return nil, fmt.Errorf("%s: %w", name, s.untyped(o))
			}
		}
		if o.eval, err = s.evaluator(e); err != nil {
			return nil, err
		}
		all = put(all, o)
	}
	return all, nil
}

func (s shaper) untyped(o output) error {
	for _, r := range o.reads {
		if r.variable == "value" && r.field != "" && s.table.Index(r.field) < 0 {
			return s.table.NoColumn(r.field)
		}
	}
	return errors.New("the column's type is not known: convert with int(x), double(x), string(x) or bool(x)")
}

// column reports whether e is a field of the row, and returns its column if the table has it.
func (s shaper) column(e ast.Expr) (change.Column, bool) {
	from, field, ok := selection(e)
	if !ok || !isVariable(from, "value") || e.Kind() == ast.SelectKind && e.AsSelect().IsTestOnly() {
		return change.Column{}, false
	}
	if i := s.table.Index(field); i >= 0 {
		return s.table.Columns[i], true
	}
	return change.Column{}, true
}

func (s shaper) evaluator(e ast.Expr) (func() ref.Val, error) {
	program, err := s.plan(e)
	return func() ref.Val {
		v, _, err := program.Eval(s.scope)
		if err != nil {
			return types.WrapErr(err)
		}
		return v
	}, err
}

// choice returns the columns of a conditional expression, which are the union of the columns of both branches. In each
// row, a column that the chosen branch lacks is null. A condition that reads only the topic is evaluated once for the
// whole table, and only the chosen branch's columns are returned.
func (s shaper) choice(condition, then, otherwise ast.Expr) ([]output, error) {
	test, err := s.evaluator(condition)
	if err != nil {
		return nil, err
	}
	if readsOf(condition).only("topic") {
		if test() == types.True {
			return s.outputs(then)
		}
		return s.outputs(otherwise)
	}
	first, err := s.outputs(then)
	second, errToo := s.outputs(otherwise)
	all := slices.Clone(first)
	for _, o := range second {
		all = put(all, o)
	}
	for i, o := range all {
		a, b := orNull(first, o.Name), orNull(second, o.Name)
		if a.copyOf != "" && a.copyOf == b.copyOf {
			continue
		}
		all[i] = output{Column: change.Column{Name: o.Name, Type: common(a.Type, b.Type)}, reads: slices.Concat(readsOf(condition), a.reads, b.reads)}
		all[i].eval = func() ref.Val {
			switch chosen := test(); chosen {
			case types.True:
				return s.valueOf(a)
			case types.False:
				return s.valueOf(b)
			default:
				return types.ValOrErr(chosen, "the condition is %s, not true or false", typeOf(chosen))
			}
		}
	}
	return all, errors.Join(err, errToo)
}

func orNull(all []output, name string) output {
	if i := find(all, name); i >= 0 {
		return all[i]
	}
	return output{Column: change.Column{Type: nullType}, eval: func() ref.Val { return types.NullValue }}
}

func (s shaper) valueOf(o output) ref.Val {
	if o.eval != nil {
		return o.eval()
	}
	return s.value.(*object).Get(types.String(o.copyOf))
}

var columnTypes = map[types.Kind]change.Type{
	types.BoolKind: change.Bool, types.IntKind: change.Int, types.UintKind: change.Int, types.DoubleKind: change.Decimal,
	types.StringKind: change.Text, types.BytesKind: change.Bytes, types.TimestampKind: change.Instant, types.DurationKind: change.Text,
	types.ListKind: change.JSON, types.MapKind: change.JSON, types.NullTypeKind: nullType,
}

// typeOf returns the column type for the results of e, or "" if it is unknown.
func (s shaper) typeOf(e ast.Expr) change.Type {
	function, args := call(e)
	if function == "double" {
		return change.Float
	}
	if t, ok := columnTypes[s.checked.GetType(e.ID()).Kind()]; ok {
		return t
	}
	if from, field, ok := selection(e); ok {
		return s.typeOfField(from, field, function == operators.OptSelect || function == operators.OptIndex)
	}
	switch function {
	case "sha256":
		return change.Text
	case "sum":
		return change.Decimal
	case operators.Conditional:
		return s.typeOfAll(args[1:])
	case operators.Divide:
		return common(s.typeOfAll(args), change.Decimal)
	case operators.Add, operators.Subtract:
		if s.checked.GetType(args[1].ID()).Kind() == types.DurationKind {
			return s.typeOf(args[0])
		}
		if s.typeOf(args[1]) == change.Instant && function == operators.Subtract {
			return change.Text
		}
		if t := s.typeOfAll(args); t == "" || isNumber(t) || t == change.Bytes {
			return t
		}
		return change.Text
	case operators.Multiply, operators.Modulo, operators.Negate, "round", "or", "orValue":
		return s.typeOfAll(args)
	}
	if strings.HasPrefix(function, "math.") && isNumber(s.typeOfAll(args)) {
		return s.typeOfAll(args)
	}
	return ""
}

func (s shaper) typeOfField(from ast.Expr, field string, optional bool) change.Type {
	above, name, nested := selection(from)
	switch {
	case isVariable(from, "value") || isVariable(from, "key"):
		if i := s.table.Index(field); i >= 0 {
			return s.table.Columns[i].Type
		} else if optional {
			return nullType
		}
	case isVariable(from, "headers"):
		return change.Text
	case isVariable(from, "event") && (field == "op" || field == "ts_ms"), nested && isVariable(above, "event") && name == "source":
		if slices.Contains([]string{"ts_ms", "lsn", "txId", "pos"}, field) {
			return change.Int
		}
		return change.Text
	}
	return ""
}

func (s shaper) typeOfAll(all []ast.Expr) change.Type {
	t := nullType
	for _, e := range all {
		t = common(t, s.typeOf(e))
	}
	return t
}

var numberTypes = []change.Type{change.Int, change.Decimal, change.Float}

func isNumber(t change.Type) bool { return slices.Contains(numberTypes, t) }

// common returns a type that can hold values of both a and b.
func common(a, b change.Type) change.Type {
	switch {
	case a == "" || b == "":
		return ""
	case a == b || b == nullType:
		return a
	case a == nullType:
		return b
	case isNumber(a) && isNumber(b):
		return numberTypes[max(slices.Index(numberTypes, a), slices.Index(numberTypes, b))]
	}
	return change.Text
}

// markKey marks the outputs that come from the table's key columns. The mapping may rename or change a key column only
// if it rewrites the record's key too (keyMapped). Otherwise a tombstone, which has only that key, would miss its row.
func markKey(all []output, t envelope.Table, keyMapped bool) error {
	for _, c := range t.Columns {
		if !c.Key {
			continue
		}
		fromKey := func(o output) bool {
			return len(o.reads) > 0 && !slices.ContainsFunc(o.reads, func(r read) bool {
				return r.field != c.Name || r.variable != "value" && r.variable != "key"
			})
		}
		i := find(all, c.Name)
		if i < 0 || !fromKey(all[i]) {
			if i = slices.IndexFunc(all, func(o output) bool { return o.copyOf == c.Name }); i < 0 {
				i = slices.IndexFunc(all, fromKey)
			}
		}
		switch {
		case i < 0:
			return fmt.Errorf("the column %q is part of the key, and the new row has no column that is computed from it alone", c.Name)
		case !keyMapped && (all[i].Name != c.Name || all[i].copyOf != c.Name):
			return fmt.Errorf("the column %q is part of the key, so change it there too: key: {%s: ...}, made of key.%[1]s", c.Name, all[i].Name)
		}
		all[i].Key = true
	}
	return nil
}
