// SPDX-License-Identifier: Apache-2.0

package transform

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/envelope"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// An edit computes the replacement for one JSON value.
type edit = func(jsondoc.Value) (jsondoc.Value, error)

type cast struct {
	Spec []string `connect:"spec,required" doc:"Pairs field:type, or one type for the whole key or value: int8, int16, int32, int64, float32, float64, boolean or string."`
	syntax
	side
}

func (t cast) Step() (connect.Step, error) {
	if len(t.Spec) == 1 && !strings.Contains(t.Spec[0], ":") {
		to, err := caster(t.Spec[0])
		return t.step(func(_ *connect.Record, v jsondoc.Value) (jsondoc.Value, error) { return to(v) }), err
	}
	edits := make(fieldEdits, len(t.Spec))
	for i, item := range t.Spec {
		name, typeName, err := pair("spec", item, "field:type")
		if err != nil {
			return nil, err
		}
		to, err := caster(typeName)
		if err != nil {
			return nil, err
		}
		paths, err := t.paths("spec", name)
		if err != nil {
			return nil, err
		}
		edits[i] = retype(paths[0], to, castTypes[strings.TrimRight(strings.ToLower(typeName), "0123456789")])
	}
	return t.editStep(edits), nil
}

var castTypes = map[string]change.Type{"int": change.Int, "float": change.Float, "boolean": change.Bool, "string": change.Text}

func caster(typeName string) (edit, error) {
	to := map[string]func(jsondoc.Value) jsondoc.Value{
		"int8": toInt(8), "int16": toInt(16), "int32": toInt(32), "int64": toInt(64), "float32": toFloat(32), "float64": toFloat(64),
		"boolean": toBool, "string": func(v jsondoc.Value) jsondoc.Value { return jsondoc.String(v.Text()) },
	}[strings.ToLower(typeName)]
	if to == nil {
		return nil, fmt.Errorf("spec: %q is not one of int8, int16, int32, int64, float32, float64, boolean, string", typeName)
	}
	return func(v jsondoc.Value) (jsondoc.Value, error) {
		if v.Kind() == jsondoc.KindNull {
			return v, nil
		}
		if result := to(v); result != nil {
			return result, nil
		}
		return nil, fmt.Errorf("%.60s is not a valid %s", v, typeName)
	}, nil
}

// toInt returns a function that casts a value to an integer of the given size. Like toFloat and toBool, the function
// returns nil for a value that the type can't hold.

func toInt(bits int) func(jsondoc.Value) jsondoc.Value {
	return func(v jsondoc.Value) jsondoc.Value {
		text := numberText(v)
		if v.Kind() == jsondoc.KindNumber && !v.IsWhole() {
			text = truncate(text)
		}
		n, err := strconv.ParseInt(text, 10, bits)
		if err != nil {
			return nil
		}
		return strconv.AppendInt(nil, n, 10)
	}
}

// truncate removes the fraction of a number. It returns "" if the integer part needs more than 64 bits.
func truncate(number string) string {
	f, _, err := big.ParseFloat(number, 10, uint(4*len(number)+64), big.ToNearestEven)
	if err != nil || f.IsInf() || f.MantExp(nil) > 64 {
		return ""
	}
	n, _ := f.Int(nil)
	return n.String()
}

func toFloat(bits int) func(jsondoc.Value) jsondoc.Value {
	return func(v jsondoc.Value) jsondoc.Value {
		f, err := strconv.ParseFloat(strings.TrimSpace(numberText(v)), bits)
		if err != nil || math.IsInf(f, 0) || math.IsNaN(f) {
			return nil
		}
		return jsondoc.AppendFloat(nil, f, bits)
	}
}

// toBool casts as Kafka Connect does in Java: a number is true unless its integer part is 0, and a string is true only
// if it is "true".
func toBool(v jsondoc.Value) jsondoc.Value {
	switch v.Kind() {
	case jsondoc.KindNumber:
		return strconv.AppendBool(nil, truncate(string(v)) != "0")
	case jsondoc.KindString, jsondoc.KindBool:
		return strconv.AppendBool(nil, bytes.EqualFold(v.Text(), []byte("true")))
	default:
		return nil
	}
}

func numberText(v jsondoc.Value) string {
	switch string(v) {
	case "true":
		return "1"
	case "false":
		return "0"
	}
	return string(v.Text())
}

type maskField struct {
	Fields      []string `connect:"fields,required" doc:"The fields to mask."`
	Replacement string   `connect:"replacement" doc:"The new value of strings and numbers. By default, a field gets the empty value of its type."`
	Unmatched   string   `connect:"unmatched" default:"reject" oneof:"reject,pass" doc:"What happens to a record that has none of the fields."`
	syntax
	side
}

func (t maskField) Step() (connect.Step, error) {
	paths, err := t.paths("fields", t.Fields...)
	mask := blank
	if t.Replacement != "" {
		mask = replaceWith(t.Replacement)
	}
	edits := make(fieldEdits, len(paths))
	for i, p := range paths {
		edits[i] = fieldEdit{p, mask, func(c *change.Column) (edit, error) { return t.maskColumn(c, mask) }}
	}
	return t.rowStep(func(r *connect.Record, o jsondoc.Object) (jsondoc.Object, error) {
		if err := checkMisses(o, paths); err != nil {
			return nil, err
		}
		if t.Unmatched != "pass" && !slices.ContainsFunc(paths, func(p path) bool { return p.isIn(o) || isColumn(r, p[0]) }) {
			return nil, fmt.Errorf("there is no field %s to mask: if records may lack it, set unmatched=pass", strings.Join(t.Fields, " or "))
		}
		return edits.apply(o)
	}, edits.plan), err
}

// isColumn reports whether a record was unwrapped from a change event whose table has the named column. The record
// itself may lack the column, because an update omits unchanged values.
func isColumn(r *connect.Record, name string) bool {
	e := envelope.Parse(r.Event)
	if e == nil {
		return false
	}
	table, _ := e.Table(r) // a malformed event has no columns
	return slices.ContainsFunc(table.Columns, func(c change.Column) bool { return c.Name == name })
}

// Conceals implements [connect.Concealer].
func (t maskField) Conceals() (key, value []string) {
	paths, _ := t.paths("fields", t.Fields...) // Step has checked them
	names := make([]string, len(paths))
	for i, p := range paths {
		names[i] = p[len(p)-1]
	}
	return t.split(names)
}

// maskColumn returns the edit that masks a column of a change event. If needed, it also changes the column's type to
// one that can hold the masked values. An empty string, for example, is neither a date nor a UUID.
func (t maskField) maskColumn(c *change.Column, mask edit) (edit, error) {
	if c.Key {
		return nil, keyError(c.Name)
	}
	c.Native = ""
	masked, hasForm := columnBlanks[c.Type]
	switch {
	case c.Type == change.Int || c.Type == change.Float || c.Type == change.Decimal:
		zero := jsondoc.Of([]byte(cmp.Or(t.Replacement, "0")))
		if zero.Kind() != jsondoc.KindNumber {
			return nil, fmt.Errorf("the column %q has numbers, and the replacement is not a number", c.Name)
		}
		return constant(zero), nil
	case !hasForm:
		return mask, nil
	case t.Replacement != "":
		c.Type, masked = change.Text, t.Replacement
	}
	return constant(jsondoc.String(masked)), nil
}

// constant returns an edit that replaces every value except null.
func constant(with jsondoc.Value) edit {
	return func(v jsondoc.Value) (jsondoc.Value, error) {
		if v.Kind() == jsondoc.KindNull {
			return v, nil
		}
		return with, nil
	}
}

// columnBlanks holds the empty values of the column types that are formatted strings.
var columnBlanks = map[change.Type]string{
	change.Bytes: "", change.JSON: "{}", change.Date: "1970-01-01", change.Time: "00:00:00",
	change.Timestamp: "1970-01-01T00:00:00", change.Instant: "1970-01-01T00:00:00Z",
}

var blanks = map[jsondoc.Kind]jsondoc.Value{
	jsondoc.KindNull: jsondoc.Null, jsondoc.KindBool: []byte("false"), jsondoc.KindNumber: []byte("0.0"),
	jsondoc.KindString: []byte(`""`), jsondoc.KindArray: []byte("[]"), jsondoc.KindObject: []byte("{}"),
}

func blank(v jsondoc.Value) (jsondoc.Value, error) {
	if v.IsWhole() {
		return []byte("0"), nil
	}
	return blanks[v.Kind()], nil
}

func replaceWith(replacement string) edit {
	text, number := jsondoc.String(replacement), jsondoc.Of([]byte(replacement))
	return func(v jsondoc.Value) (jsondoc.Value, error) {
		switch kind := v.Kind(); {
		case kind == jsondoc.KindNull:
			return v, nil
		case kind == jsondoc.KindString:
			return text, nil
		case kind != jsondoc.KindNumber:
			return nil, fmt.Errorf("it is %s, and a replacement is for strings and numbers", kind)
		case number.Kind() != jsondoc.KindNumber:
			return nil, errors.New("it is a number, and the replacement is not")
		case number.IsWhole() && !v.IsWhole():
			return slices.Concat(number, []byte(".0")), nil
		}
		return number, nil
	}
}
