// SPDX-License-Identifier: Apache-2.0

package keyorder

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tinylib/msgp/msgp"
)

// ErrUnordered is wrapped by the error for a range query that the key encoding cannot support.
var ErrUnordered = errors.New("the encoding does not keep the order of keys")

// An Encoding describes how a key serde orders its keys. The zero Encoding is in byte order.
type Encoding struct {
	// Order is the order of an unbounded scan.
	Order Order
	// Suffix is the number of window bytes that follow the key.
	Suffix int

	name        string
	unordered   bool
	interleaved bool   // one key may be a prefix of another, so the rows of their windows may interleave
	tuple       bool   // a MessagePack array of fields
	floor       []byte // if not nil, keys from floor upwards are in order, as with zero-padded decimal digits
}

// Of determines the order of the named serde for keys of type t. For numbers, times and strings, it encodes sample keys
// with the given function and compares the results. Other types with a custom serde are assumed to be in byte order.
// Pass a nil function for a serde with a schema registry, whose keys count as unordered.
func Of(name string, t reflect.Type, suffix int, encode func(key any) ([]byte, error)) Encoding {
	e := Encoding{name: name, Suffix: suffix, unordered: true}
	if encode == nil {
		return e
	}
	key := reflect.New(t).Elem()
	inner := innermost(key)
	e = e.examine(key, inner, encode)
	e.interleaved = suffix > 0 && inner.Type() != t && !e.unordered && e.Order == Bytes && !selfDelimiting(name, inner)
	return e
}

// selfDelimiting reports whether no encoded key is a prefix of another.
func selfDelimiting(name string, key reflect.Value) bool {
	return key.CanInt() || key.CanUint() || key.Kind() == reflect.Array || strings.Contains(name, tupleName)
}

const tupleName = "msgpack-key("

// examine returns e with the order of the key's type filled in. The second argument is the result of [innermost].
func (e Encoding) examine(key, inner reflect.Value, encode func(any) ([]byte, error)) Encoding {
	if negatives, others := samplesOf(inner.Type()); others != nil {
		return e.classify(encodeAll(key, inner, negatives, encode), encodeAll(key, inner, others, encode))
	}
	_, layout, tuple := strings.Cut(e.name, tupleName)
	if internal(inner.Type()) || !tuple && !unorderedName.MatchString(e.name) || tuple && unsignedLayout.MatchString(layout) {
		return Encoding{name: e.name, Suffix: e.Suffix}
	}
	e.tuple = tuple
	return e
}

// classify returns e with the order that fits the encoded sample keys. The first list has the samples below zero, and
// the second has the rest. Both are in ascending key order.
func (e Encoding) classify(negatives, others [][]byte) Encoding {
	for _, o := range []Order{Bytes, Signed, Float} {
		if slices.IsSortedFunc(slices.Concat(negatives, others), o.Compare) && (o != Float || e.Suffix == 0) {
			return Encoding{Order: o, Suffix: e.Suffix, name: e.name}
		}
	}
	switch {
	case slices.IsSortedFunc(others, func(a, b []byte) int { return bytes.Compare(b, a) }): // descending by design
		e.unordered = false
	case slices.IsSortedFunc(others, bytes.Compare) && bytes.Compare(slices.MaxFunc(negatives, bytes.Compare), others[0]) < 0:
		e.floor = others[0]
	}
	return e
}

var (
	unorderedName  = regexp.MustCompile(`(^|\()(json|msgpack|protobuf)\(`)
	unsignedLayout = regexp.MustCompile(`^([{}]|; |\pL[\pL\d_]* |\[\d+\]|uint\d*|bool|uuid\.UUID)*\)`)
)

// innermost returns the user's key within optional and windowed keys. It marks the optional ones as present.
func innermost(key reflect.Value) reflect.Value {
	const module = "github.com/millrace/millrace/"
	for key.Kind() == reflect.Struct {
		switch path := key.Type().PkgPath(); {
		case path == module+"opt":
			key.FieldByName("OK").SetBool(true)
		case path != module+"window" || key.Type().Field(0).Name != "Key":
			return key
		}
		key = key.Field(0)
	}
	return key
}

// internal reports whether t is a key type that an operator defines for its own rows. Such keys count as ordered,
// whatever the name of their serde says. They are recognized by unexported fields, which a user's keys cannot have.
func internal(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return t == reflect.TypeFor[[]byte]()
	}
	for f := range t.Fields() {
		if !f.IsExported() && !f.Anonymous && !strings.HasPrefix(f.Name, "_") {
			return true
		}
	}
	return false
}

// samplesOf returns ascending values of t, or none if t has no order.
func samplesOf(t reflect.Type) (negatives, samples []reflect.Value) {
	if t.Kind() == reflect.String {
		for _, s := range []string{"a", "a b", "aa", "b"} {
			samples = append(samples, reflect.ValueOf(s).Convert(t))
		}
		return nil, samples
	}
	zero := reflect.Zero(t)
	for _, n := range []int64{-1 << 20, -200, -2, -1, 0, 1, 2, 9, 10, 127, 128, 255, 256, 1 << 20} {
		if n == 0 {
			negatives, samples = samples, nil
		}
		switch {
		case t == reflect.TypeFor[time.Time]():
			samples = append(samples, reflect.ValueOf(time.Unix(n*24*60*60/100, 0).UTC()))
		case zero.CanFloat(), zero.CanInt() && !t.OverflowInt(n), zero.CanUint() && n >= 0 && !t.OverflowUint(uint64(n)):
			samples = append(samples, reflect.ValueOf(n).Convert(t))
		}
	}
	return negatives, samples
}

// encodeAll encodes key once for each sample, with inner set to the sample. It skips samples on which the serde fails
// or panics.
func encodeAll(key, inner reflect.Value, samples []reflect.Value, encode func(any) ([]byte, error)) (encoded [][]byte) {
	for _, sample := range samples {
		func() {
			defer func() { _ = recover() }()
			inner.Set(sample)
			if b, err := encode(key.Interface()); err == nil {
				encoded = append(encoded, b)
			}
		}()
	}
	return encoded
}

// Timed returns e adapted to a window or session store. The order Float counts as unordered there, because it needs a
// reverse scan, which would also reverse the rows of each key.
func (e Encoding) Timed() Encoding {
	if e.Order == Float {
		e.Order, e.unordered = Bytes, true
	}
	e.interleaved = false // these stores end each key with a separator
	return e
}

// Between returns the order in which to scan for the keys from first to last, or an error if no scan can find exactly
// those keys. A nil bound is open.
func (e Encoding) Between(first, last []byte) (Order, error) {
	closed := first != nil && last != nil
	switch {
	case closed && bytes.Equal(withoutWindow(first, e.Suffix), withoutWindow(last, e.Suffix)):
		return Bytes, nil
	case !e.unordered || first == nil && last == nil:
		return e.Order, nil
	case e.floor != nil && (first == nil || bytes.Compare(first, e.floor) >= 0) && (last == nil || bytes.Compare(last, e.floor) >= 0):
		return Bytes, nil
	case closed && e.tuple && differInLastNumber(first, last):
		return Bytes, nil
	case e.tuple:
		return Bytes, fmt.Errorf("%w: in %s, both bounds must be given and differ only in a last field that is an integer and not negative: %s", ErrUnordered, e.name, remedy)
	}
	return Bytes, fmt.Errorf("%w: %s has no ranges: %s", ErrUnordered, e.name, remedy)
}

const remedy = "read all rows and filter them, or use keys that are strings, integers or times in their default encoding"

// CheckPrefix returns an error if the encoding does not support prefix scans. In JSON, for example, "ab" is not a
// prefix of "abc", because of the closing quote.
func (e Encoding) CheckPrefix() error {
	if e.unordered {
		return fmt.Errorf("%w: %s has no prefixes: %s", ErrUnordered, e.name, remedy)
	}
	return nil
}

// differInLastNumber reports whether two MessagePack keys differ only in their last field, and that field is an
// unsigned integer in both. The shortest encodings of unsigned integers sort in numeric order.
func differInLastNumber(a, b []byte) bool {
	unsigned := func(code byte) bool { return code < 0x80 || code >= 0xcc && code <= 0xcf }
	for left := 1; left > 0; left-- {
		n, rest, err := msgp.ReadArrayHeaderBytes(a)
		if err == nil {
			left += int(n)
		} else if left == 1 {
			return len(a) > 0 && len(b) > 0 && unsigned(a[0]) && unsigned(b[0])
		} else if rest, err = msgp.Skip(a); err != nil {
			return false
		}
		var same bool
		if b, same = bytes.CutPrefix(b, a[:len(a)-len(rest)]); !same {
			return false
		}
		a = rest
	}
	return false
}
