// SPDX-License-Identifier: Apache-2.0

package mapping

import (
	"bytes"
	"math"
	"math/big"
	"strconv"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// digits maps each double that was decoded from the current record to its original JSON text. When a result is encoded,
// a double that is in the map is written as that text. So a copied number keeps all its digits.
type digits map[float64]jsondoc.Value

// decodeData decodes a key or value: JSON to its value, other text to a string, and anything else to bytes.
func (d digits) decodeData(data []byte) ref.Val {
	if v, ok := jsondoc.Parse(data); ok {
		return d.decode(v)
	}
	return decodeText(data)
}

func decodeText(data []byte) ref.Val {
	switch {
	case data == nil:
		return types.NullValue
	case utf8.Valid(data):
		return types.String(data)
	}
	return types.Bytes(data)
}

func decodeHeaders(headers connect.Headers) ref.Val {
	o := &object{fields: make([]field, len(headers))}
	for i, h := range headers {
		o.fields[i] = field{name: []byte(h.Key), value: decodeText(h.Value)}
	}
	return o
}

// decode converts JSON to a CEL value. The fields of an object stay JSON text until an expression reads them.
func (d digits) decode(v jsondoc.Value) ref.Val {
	switch v.Kind() {
	case jsondoc.KindObject:
		var room [32]jsondoc.Field
		fields := v.Fields(room[:])
		o := &object{fields: make([]field, len(fields)), digits: d}
		for i, f := range fields {
			o.fields[i] = field{name: f.Name, json: f.Value}
		}
		return o
	case jsondoc.KindArray:
		elements := v.Elements()
		list := make([]ref.Val, len(elements))
		for i, e := range elements {
			list[i] = d.decode(e)
		}
		return types.NewRefValList(types.DefaultTypeAdapter, list)
	case jsondoc.KindString:
		return types.String(v.Text())
	case jsondoc.KindNumber:
		return d.decodeNumber(v)
	case jsondoc.KindBool:
		return types.Bool(v[0] == 't')
	default:
		return types.NullValue
	}
}

// maxNeighbours limits how many neighbouring doubles decodeNumber tries for one number.
const maxNeighbours = 1000

func (d digits) decodeNumber(v jsondoc.Value) ref.Val {
	if v.IsWhole() {
		if n, err := strconv.ParseInt(string(v), 10, 64); err == nil {
			return types.Int(n)
		}
		if n, err := strconv.ParseUint(string(v), 10, 64); err == nil {
			return types.Uint(n)
		}
	}
	f, _ := strconv.ParseFloat(string(v), 64) // a number that is too large becomes infinite
	// Two different numbers may round to the same double. The later one then gets the nearest unused double, so that
	// each keeps its own text in d.
	for side, tries := 0, 0; tries < maxNeighbours; tries++ {
		other, taken := d[f]
		if !taken {
			d[f] = v
			return types.Double(f)
		}
		order := compareDigits(v, other)
		if order == 0 {
			return types.Double(f)
		}
		if side == 0 {
			side = order
		}
		f = math.Nextafter(f, math.Inf(side))
	}
	return types.NewErr("the number %.60s can't be distinguished from other numbers in the record", v)
}

func compareDigits(a, b jsondoc.Value) int {
	if bytes.Equal(a, b) {
		return 0
	}
	precision := uint(4*max(len(a), len(b)) + 64)
	x, _, errA := big.ParseFloat(string(a), 10, precision, big.ToNearestEven)
	y, _, errB := big.ParseFloat(string(b), 10, precision, big.ToNearestEven)
	if errA != nil || errB != nil { // an exponent beyond 31 bits
		return bytes.Compare(a, b)
	}
	return x.Cmp(y)
}
