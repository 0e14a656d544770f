// SPDX-License-Identifier: Apache-2.0

package quickpack

import (
	"reflect"
	"time"

	"github.com/tinylib/msgp/msgp"
)

// Append appends the encoding of v, which must be addressable.
func (p *Plan) Append(dst []byte, v reflect.Value) (_ []byte, ok bool) {
	switch p.mode {
	case asBool:
		return msgp.AppendBool(dst, v.Bool()), true
	case asInt:
		return appendInt(dst, v.Int()), true
	case asUint:
		return msgp.AppendUint64(dst, v.Uint()), true
	case asFloat32:
		return msgp.AppendFloat32(dst, float32(v.Float())), true
	case asFloat64:
		return msgp.AppendFloat64(dst, v.Float()), true
	case asString:
		return msgp.AppendString(dst, v.String()), true
	case asTime:
		if t, _ := reflect.TypeAssert[time.Time](v); t.Unix() != 0 { // for second 0, msgp and the general library choose different lengths
			return msgp.AppendTimeExt(dst, t), true
		}
	case asByteArray:
		return msgp.AppendBytes(dst, v.Bytes()), true
	case asArray:
		return p.appendElements(dst, v)
	case asStruct:
		return p.appendStruct(dst, v)
	case asBytes, asPointer, asSlice, asMap:
		return p.appendNilable(dst, v)
	case byLibrary:
	}
	dst, err := p.rules.Append(dst, v)
	return dst, err == nil
}

func appendInt(dst []byte, n int64) []byte {
	if n >= 0 {
		return msgp.AppendUint64(dst, uint64(n))
	}
	return msgp.AppendInt64(dst, n)
}

func (p *Plan) appendNilable(dst []byte, v reflect.Value) (_ []byte, ok bool) {
	switch {
	case v.IsNil():
		return msgp.AppendNil(dst), true
	case p.mode == asBytes:
		return msgp.AppendBytes(dst, v.Bytes()), true
	case p.mode == asPointer:
		return p.elem.Append(dst, v.Elem())
	case p.mode == asMap:
		return p.appendMap(dst, v)
	}
	return p.appendElements(dst, v)
}

func (p *Plan) appendElements(dst []byte, v reflect.Value) (_ []byte, ok bool) {
	dst, ok = msgp.AppendArrayHeader(dst, uint32(v.Len())), true
	for i := 0; ok && i < v.Len(); i++ {
		dst, ok = p.elem.Append(dst, v.Index(i))
	}
	return dst, ok
}
