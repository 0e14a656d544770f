// SPDX-License-Identifier: Apache-2.0

// Package indexkey encodes the values by which a secondary index orders rows. The encoding of a value is called its
// index key. Index keys sort like their values, and none is a prefix of another, so a row's own key can follow one.
// docs/reference/store.md describes the bytes.
package indexkey

import (
	"encoding/binary"
	"math"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/statestore/keyenc"
)

// The first byte of an index key.
const (
	// Failed is the whole key of a row for which the index's function has panicked.
	Failed byte = 0
	// Valid begins every other key.
	Valid byte = 1
)

// A Type is a family of Go types that share an encoding.
type Type struct {
	// Name is "string", "integer", "number", "boolean" or "time".
	Name  string
	width int // of a key after its first byte; 0: it varies
	bits  int // of a floating-point type
}

// The names of the types.
const (
	String  = "string"
	Integer = "integer"
	Number  = "number"
	Boolean = "boolean"
	Time    = "time"
)

// TypeOf returns the Type of t, which must be [time.Time] or have a string, number or bool as its underlying type.
func TypeOf(t reflect.Type) Type {
	switch v := reflect.Zero(t); {
	case v.Kind() == reflect.String:
		return Type{Name: String}
	case v.CanInt() || v.CanUint():
		return Type{Name: Integer, width: 1 + 8}
	case v.CanFloat():
		return Type{Name: Number, width: 8, bits: t.Bits()}
	case v.Kind() == reflect.Bool:
		return Type{Name: Boolean, width: 1}
	}
	return Type{Name: Time, width: 8 + 4}
}

// Append appends the index key of a value, whose type is one that [TypeOf] accepts.
func Append[I any](dst []byte, value I) []byte {
	dst = append(dst, Valid)
	if t, ok := any(value).(time.Time); ok {
		return binary.BigEndian.AppendUint32(keyenc.AppendTime(dst, t.Unix()), uint32(t.Nanosecond()))
	}
	return appendBasic(dst, reflect.ValueOf(value))
}

func appendBasic(dst []byte, v reflect.Value) []byte {
	switch {
	case v.Kind() == reflect.String:
		return keyenc.AppendEscaped(dst, []byte(v.String()))
	case v.CanInt():
		return binary.BigEndian.AppendUint64(appendBool(dst, v.Int() >= 0), uint64(v.Int()))
	case v.CanUint():
		return binary.BigEndian.AppendUint64(appendBool(dst, true), v.Uint())
	case v.CanFloat():
		return binary.BigEndian.AppendUint64(dst, floatBits(v.Float()))
	}
	return appendBool(dst, v.Bool())
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

const signBit = 1 << 63

// floatBits returns a number that sorts like f under [cmp.Compare]: NaN is lowest, and -0 equals 0.
func floatBits(f float64) uint64 {
	switch {
	case math.IsNaN(f):
		return 0
	case f < 0:
		return ^math.Float64bits(f)
	}
	return math.Float64bits(f) | signBit
}

// Prefix returns the bytes with which the keys of all strings begin that begin with the string of key.
func Prefix(key []byte) []byte { return key[:len(key)-2] } // without the terminator

// Cut splits b after the index key with which it begins. ok is false if it begins with none.
func (t Type) Cut(b []byte) (key, rest []byte, ok bool) {
	n := 1 + t.width
	switch {
	case len(b) == 0:
	case b[0] == Failed:
		n = 1
	case t.width == 0:
		_, after, err := keyenc.Unescape(nil, b[1:])
		if err != nil {
			return nil, nil, false
		}
		n = len(b) - len(after)
	}
	if n > len(b) {
		return nil, nil, false
	}
	return b[:n], b[n:], true
}
