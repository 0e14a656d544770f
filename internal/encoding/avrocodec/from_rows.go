// SPDX-License-Identifier: Apache-2.0

package avrocodec

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// FromRows returns an encoder from JSON to Avro, the reverse of [Rows]. The encoder rejects a field that the schema
// lacks.
func FromRows(doc *schemaclient.Doc) (schemaclient.Encoder[[]byte], error) {
	s, err := parse(doc)
	if err != nil {
		return nil, err
	}
	root := s.Root()
	all := namesIn(root)
	return func(dst, data []byte) ([]byte, error) {
		v, err := all.fromRow(root, jsondoc.Of(data))
		if err != nil {
			return dst, err
		}
		return s.AppendEncode(dst, v)
	}, nil
}

// fromRow converts a JSON value to the Go value that the encoder expects for n. In a union, the first branch that fits
// wins. A number becomes a string only if no other branch accepts it.
func (all names) fromRow(n *avro.SchemaNode, v jsondoc.Value) (_ any, err error) {
	isUnion := len(n.Branches) > 0
	if v.Kind() == jsondoc.KindNull {
		if n.Type == "null" || slices.ContainsFunc(n.Branches, func(b avro.SchemaNode) bool { return b.Type == "null" }) {
			return nil, nil
		}
		return nil, fmt.Errorf("it is null or absent, and the schema says %s", fullName(n))
	}
	choices := all.choices(n)
	if i := slices.IndexFunc(choices, func(c *avro.SchemaNode) bool { return c.Type == "string" }); i >= 0 && v.Kind() != jsondoc.KindString {
		choices = slices.Concat(choices[:i], choices[i+1:], choices[i:i+1])
	}
	err = mismatch(n, v)
	for _, choice := range choices {
		var native any
		if native, err = all.fromBranch(choice, v); err == nil && isUnion {
			return map[string]any{fullName(choice): native}, nil
		} else if err == nil {
			return native, nil
		}
	}
	return nil, err
}

func mismatch(n *avro.SchemaNode, v jsondoc.Value) error {
	want := cmp.Or(n.LogicalType, fullName(n))
	if want == "decimal" {
		want = fmt.Sprintf("decimal(%d,%d)", n.Precision, n.Scale)
	}
	return fmt.Errorf("%.60s does not fit the schema's %s", v, want)
}

func (all names) fromBranch(n *avro.SchemaNode, v jsondoc.Value) (_ any, err error) {
	switch kind := v.Kind(); {
	case kind == jsondoc.KindObject && n.Type == "record":
		return all.fromRecord(n, v.Fields(nil))
	case kind == jsondoc.KindObject && n.Type == "map":
		m := map[string]any{}
		for _, f := range v.Fields(nil) {
			if m[string(f.Name)], err = all.fromRow(n.Values, f.Value); err != nil {
				return nil, fmt.Errorf("%.60q: %w", f.Name, err)
			}
		}
		return m, nil
	case kind == jsondoc.KindArray && n.Type == "array":
		elements := v.Elements()
		list := make([]any, len(elements))
		for i := 0; i < len(list) && err == nil; i++ {
			list[i], err = all.fromRow(n.Items, elements[i])
		}
		return list, err
	}
	if native, ok := fromScalar(n, v); ok {
		return native, nil
	}
	return nil, mismatch(n, v)
}

func (all names) fromRecord(n *avro.SchemaNode, o jsondoc.Object) (_ any, err error) {
	for _, f := range o {
		if !slices.ContainsFunc(n.Fields, func(has avro.SchemaField) bool { return has.Name == string(f.Name) }) {
			return nil, fmt.Errorf("the schema's %s has no field %.60q", fullName(n), f.Name)
		}
	}
	m := make(map[string]any, len(n.Fields))
	for i := range n.Fields {
		f := &n.Fields[i]
		if v := o.Get(f.Name); v != nil || !f.HasDefault { // the encoder fills in defaults
			if m[f.Name], err = all.fromRow(&f.Type, v); err != nil {
				return nil, fmt.Errorf("%s: %w", f.Name, err)
			}
		}
	}
	return m, nil
}

func fromScalar(n *avro.SchemaNode, v jsondoc.Value) (native any, ok bool) {
	var err error
	text, isString := string(v.Text()), v.Kind() == jsondoc.KindString
	switch layout := layoutOf(n); {
	case n.LogicalType == "decimal":
		return fromDecimal(n, v.Text())
	case isString && layout == timeLayout:
		t, err := time.Parse(layout, text)
		return t.Sub(time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC)), err == nil
	case isString && layout != "":
		if native, err = time.Parse(layout, text); err != nil && layout == time.RFC3339Nano {
			native, err = time.Parse(localLayout, text)
		}
	case n.Type == "string", n.LogicalType == "uuid":
		return text, true
	case n.Type == "enum":
		return text, slices.Contains(n.Symbols, text)
	case n.Type == "boolean":
		return text == "true", v.Kind() == jsondoc.KindBool
	case n.Type == "int":
		native, err = strconv.ParseInt(string(v), 10, 32)
	case n.Type == "long":
		native, err = strconv.ParseInt(string(v), 10, 64)
	case (n.Type == "float" || n.Type == "double") && (!isString || strings.Trim(text, "+-") == "Inf" || text == "NaN"):
		native, err = strconv.ParseFloat(text, 64)
	case (n.Type == "bytes" || n.Type == "fixed") && isString:
		native, err = base64.StdEncoding.DecodeString(text)
	default:
		return nil, false
	}
	return native, err == nil
}

// fromDecimal rejects a number that would lose digits.
func fromDecimal(n *avro.SchemaNode, text []byte) (any, bool) {
	if jsondoc.Of(text).Kind() != jsondoc.KindNumber {
		return nil, false
	}
	r, ok := new(big.Rat).SetString(string(text))
	if !ok {
		return nil, false
	}
	unscaled := new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n.Scale)), nil))
	unscaled.Abs(unscaled.Mul(unscaled, r))
	return r, unscaled.IsInt() && len(unscaled.Num().String()) <= n.Precision
}
