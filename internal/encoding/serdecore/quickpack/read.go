// SPDX-License-Identifier: Apache-2.0

package quickpack

import (
	"bytes"
	"reflect"
	"time"

	"github.com/tinylib/msgp/msgp"
)

// maxPrealloc limits how many entries of a map or a slice are allocated before they are read, because the encoded
// length may be corrupt. The msgpack library has such a limit too.
const maxPrealloc = 1_000_000

// Read decodes the first value of src into v, which must be zero. It does not retain src. After a failure, v may be
// partially set.
func (p *Plan) Read(src []byte, v reflect.Value) (rest []byte, ok bool) {
	switch p.mode {
	case asBool:
		b, rest, err := msgp.ReadBoolBytes(src)
		v.SetBool(b)
		return rest, err == nil
	case asInt:
		n, rest, err := msgp.ReadInt64Bytes(src)
		v.SetInt(n)
		return rest, err == nil && v.Int() == n
	case asUint:
		n, rest, err := msgp.ReadUint64Bytes(src)
		v.SetUint(n)
		return rest, err == nil && v.Uint() == n
	case asFloat32:
		f, rest, err := msgp.ReadFloat32Bytes(src)
		v.SetFloat(float64(f))
		return rest, err == nil
	case asFloat64:
		f, rest, err := msgp.ReadFloat64Bytes(src)
		v.SetFloat(f)
		return rest, err == nil
	case asString:
		text, rest, err := msgp.ReadStringZC(src)
		v.SetString(string(text))
		return rest, err == nil
	case asTime:
		return readTime(src, v)
	case asByteArray:
		b, rest, err := msgp.ReadBytesZC(src)
		return rest, err == nil && len(b) == v.Len() && copy(v.Bytes(), b) > 0
	case asArray:
		n, rest, err := msgp.ReadArrayHeaderBytes(src)
		if err != nil || int64(n) != int64(v.Len()) {
			return nil, false
		}
		return p.readElements(rest, v)
	case asStruct:
		return p.readStruct(src, v)
	case asBytes, asPointer, asSlice, asMap:
		return p.readNilable(src, v)
	case byLibrary:
	}
	rest, err := p.rules.Read(src, v)
	return rest, err == nil
}

// The headers of MessagePack's standard timestamps of 4, 8 and 12 bytes. readTime checks for them because package msgp
// also accepts its own time extension.
const time32, time64, time96 = "\xd6\xff", "\xd7\xff", "\xc7\x0c\xff"

func readTime(src []byte, v reflect.Value) (rest []byte, ok bool) {
	t, rest, err := msgp.ReadTimeBytes(src)
	if to, _ := reflect.TypeAssert[*time.Time](v.Addr()); !t.IsZero() { // the zero time has no location
		*to = t
	}
	return rest, err == nil && (string(src[:2]) == time64 || string(src[:2]) == time32 || string(src[:3]) == time96)
}

func (p *Plan) readNilable(src []byte, v reflect.Value) (rest []byte, ok bool) {
	switch {
	case msgp.IsNil(src):
		return src[1:], true
	case p.mode == asBytes:
		b, rest, err := msgp.ReadBytesZC(src)
		v.SetBytes(bytes.Clone(b))
		return rest, err == nil
	case p.mode == asPointer:
		v.Set(reflect.New(v.Type().Elem()))
		return p.elem.Read(src, v.Elem())
	case p.mode == asMap:
		return p.readMap(src, v)
	}
	n, rest, err := msgp.ReadArrayHeaderBytes(src)
	if err != nil || n > maxPrealloc || int(n) > len(rest) {
		return nil, false
	}
	if n == 0 {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	}
	v.Grow(int(n))
	v.SetLen(int(n))
	return p.readElements(rest, v)
}

func (p *Plan) readElements(src []byte, v reflect.Value) (rest []byte, ok bool) {
	rest, ok = src, true
	for i := 0; ok && i < v.Len(); i++ {
		rest, ok = p.elem.Read(rest, v.Index(i))
	}
	return rest, ok
}
