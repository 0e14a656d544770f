// SPDX-License-Identifier: Apache-2.0

package transform

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/jsondoc"
)

// An edit replaces one value.
type edit = func(jsondoc.Value) (jsondoc.Value, error)

type cast struct {
	Spec []string `connect:"spec,required" doc:"Pairs field:type, or one type for the whole: int8, int16, int32, int64, float32, float64, boolean or string."`
	syntax
	side
}

func (t cast) Step() (connect.Step, error) {
	if len(t.Spec) == 1 && !strings.Contains(t.Spec[0], ":") {
		to, err := caster(t.Spec[0])
		return t.step(func(_ *connect.Record, v jsondoc.Value) (jsondoc.Value, error) { return to(v) }), err
	}
	names, casts := make([]string, len(t.Spec)), make([]edit, len(t.Spec))
	for i, item := range t.Spec {
		name, typeName, err := pair("spec", item, "field:type")
		if err == nil {
			casts[i], err = caster(typeName)
		}
		if err != nil {
			return nil, err
		}
		names[i] = name
	}
	paths, err := t.paths("spec", names...)
	return t.objectStep(func(_ *connect.Record, o jsondoc.Object) (_ jsondoc.Object, err error) {
		for i := 0; i < len(paths) && err == nil; i++ {
			o, err = paths[i].update(o, casts[i])
		}
		return o, err
	}), err
}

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
		return nil, fmt.Errorf("%.60s is no %s", v, typeName)
	}, nil
}

// The casts return nil for a value that the type can't hold.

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

// truncate cuts the fraction off a number, and returns "" if the rest needs more than 64 bits.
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

// toBool goes by Java: a number is true unless its whole part is 0, and no string but "true" is true.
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
	Replacement string   `connect:"replacement" doc:"The new value of strings and numbers. Without it, a field gets the empty value of its type."`
	syntax
	side
}

func (t maskField) Step() (connect.Step, error) {
	paths, err := t.paths("fields", t.Fields...)
	mask := blank
	if t.Replacement != "" {
		mask = replaceWith(t.Replacement)
	}
	return t.objectStep(func(_ *connect.Record, o jsondoc.Object) (_ jsondoc.Object, err error) {
		for i := 0; i < len(paths) && err == nil; i++ {
			o, err = paths[i].update(o, mask)
		}
		return o, err
	}), err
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
			return nil, errors.New("it is a number, and the replacement is none")
		case number.IsWhole() && !v.IsWhole():
			return slices.Concat(number, []byte(".0")), nil
		}
		return number, nil
	}
}
