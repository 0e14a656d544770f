// SPDX-License-Identifier: Apache-2.0

package mapping

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"strconv"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// maxResult limits the size of the JSON that an expression's result encodes to. CEL's cost limit does not bound that
// size, because a list can cheaply repeat one large value many times.
const maxResult = 64 << 20

var errTooLarge = errors.New("the result is larger than 64 MiB")

// data encodes a result as a key or value: null as nil, text and bytes unchanged, and anything else as JSON.
func (d digits) data(v ref.Val) ([]byte, error) {
	v, _ = present(v)
	switch v := v.(type) {
	case types.Null:
		return nil, nil
	case types.Bytes:
		return append([]byte{}, v...), nil
	case types.String:
		return []byte(v), nil
	}
	text, err := d.appendJSON(make([]byte, 0, 128), v)
	return jsondoc.Value(text).Text(), err
}

// present unwraps a CEL optional. An absent optional becomes null.
func present(v ref.Val) (_ ref.Val, ok bool) {
	switch o, optional := v.(*types.Optional); {
	case !optional:
		return v, true
	case o.HasValue():
		return present(o.GetValue())
	}
	return types.NullValue, false
}

func (d digits) appendJSON(dst []byte, v ref.Val) ([]byte, error) {
	if len(dst) > maxResult {
		return nil, errTooLarge
	}
	v, _ = present(v)
	switch v := v.(type) {
	case types.Null:
		return append(dst, jsondoc.Null...), nil
	case types.Bool:
		return strconv.AppendBool(dst, bool(v)), nil
	case types.Int:
		return strconv.AppendInt(dst, int64(v), 10), nil
	case types.Uint:
		return strconv.AppendUint(dst, uint64(v), 10), nil
	case types.Double:
		return d.appendDouble(dst, float64(v))
	case types.String:
		return jsondoc.AppendString(dst, v), nil
	case types.Bytes:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), v), '"'), nil
	case types.Timestamp, types.Duration:
		return d.appendJSON(dst, v.ConvertToType(types.StringType))
	case traits.Lister:
		return d.appendList(dst, v)
	case *types.Err:
		return nil, v
	}
	if o, ok := asObject(v); ok {
		return d.appendObject(dst, o)
	}
	return nil, fmt.Errorf("JSON can't represent a value of type %s", typeOf(v))
}

func (d digits) appendDouble(dst []byte, f float64) ([]byte, error) {
	if text, ok := d[f]; ok {
		return append(dst, text...), nil
	}
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return nil, fmt.Errorf("JSON can't represent %v", f)
	}
	return jsondoc.AppendFloat(dst, f, 64), nil
}

func (d digits) appendList(dst []byte, list traits.Lister) (_ []byte, err error) {
	dst = append(dst, '[')
	for it, first := list.Iterator(), true; it.HasNext() == types.True; first = false {
		if !first {
			dst = append(dst, ',')
		}
		if dst, err = d.appendJSON(dst, it.Next()); err != nil {
			return nil, err
		}
	}
	return append(dst, ']'), nil
}

func (d digits) appendObject(dst []byte, o *object) (_ []byte, err error) {
	dst = append(dst, '{')
	for i, f := range o.fields {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(jsondoc.AppendString(dst, f.name), ':')
		if f.json != nil {
			dst = append(dst, f.json...)
		} else if dst, err = d.appendJSON(dst, f.value); err != nil {
			return nil, err
		}
	}
	return append(dst, '}'), nil
}
