// SPDX-License-Identifier: Apache-2.0

package serde

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/nullable"
	"github.com/millrace/millrace/serde/internal/quickjson"
)

// A JSONOption changes how [JSON] reads.
type JSONOption int

// OnlyKnownFields refuses records with fields that the type has no place for. Without it
// they are ignored.
const OnlyKnownFields JSONOption = 1

// JSON returns the serde of T as JSON. It writes and reads what package encoding/json
// does, with the `json` tags and the methods of T, and differs where a value would change
// on its way:
//
//   - A number in an any is a [json.Number], so that integers beyond 2^53 stay whole.
//   - Text that is not UTF-8, an array of another length, and a null for a T that has
//     none are errors.
//   - The characters <, > and & are written as they are.
//
// Fields that T does not have are ignored, refused with [OnlyKnownFields], or kept in a
// field `json:",embed"` of type map[string]any. An absent opt.V and a nil pointer are
// a null of Kafka, a tombstone. The text null is read as that too.
//
// A T that JSON cannot carry makes a serde with the reason in Err.
//
// [json.Number]: https://pkg.go.dev/encoding/json#Number
func JSON[T any](options ...JSONOption) Serde[T] {
	c := newJSONCodec[T](false, options)
	return Noted(Serde[T]{Name: c.name, Append: c.append, Decode: c.decode, IsNull: nullable.IsNull[T](), Err: c.err}, jsonFormat)
}

func newJSONCodec[T any](key bool, options []JSONOption) *jsonCodec[T] {
	return &jsonCodec[T]{jsonType: newJSONType(reflect.TypeFor[T](), key, slices.Contains(options, OnlyKnownFields))}
}

// A jsonType is what the JSON serde knows of its type.
type jsonType struct {
	name    string
	err     error // why there is no JSON of the type
	reading json.Options
	quick   *quickjson.Codec
	isOpt   bool     // the type is an opt.V, and the text is that of its Value
	times   keyTimes // of a key
}

func newJSONType(t reflect.Type, key, onlyKnown bool) jsonType {
	j := jsonType{
		name: "json(" + pointee(t).String() + ")", err: jsonShape(t, key), isOpt: nullable.IsOpt(t),
		reading: json.JoinOptions(reading, json.RejectUnknownMembers(onlyKnown)),
	}
	if j.isOpt {
		t = nullable.Present(t)
	}
	j.quick = quickjson.For(t, onlyKnown)
	return j
}

// present returns p, or the pointer to the Value of the opt.V that p points to, which it marks as present.
func (j *jsonType) present(p any) any {
	if !j.isOpt {
		return p
	}
	v := reflect.ValueOf(p).Elem()
	v.Field(1).SetBool(true)
	return v.Field(0).Addr().Interface()
}

// read reads a text that is not null into the zero value that p points to.
func (j *jsonType) read(text []byte, p any) (err error) {
	if to := j.present(p); !j.quick.Read(text, to) {
		reflect.ValueOf(to).Elem().SetZero()
		err = json.Unmarshal(text, to, j.reading)
	}
	j.times.toUTC(p)
	return err
}

// The way of encoding/json, but for what the comment of JSON lists.
var (
	writing = quickjson.Writing
	reading = json.JoinOptions(jsonv1.DefaultOptionsV1(),
		jsonv1.ReportErrorsWithLegacySemantics(false), jsontext.AllowInvalidUTF8(false), jsonv1.UnmarshalArrayFromAnyLength(false),
		json.WithUnmarshalers(json.UnmarshalFromFunc(wholeNumber)))
)

// wholeNumber reads a number into an any as it is written.
func wholeNumber(d *jsontext.Decoder, v *any) error {
	if d.PeekKind() != '0' {
		return errors.ErrUnsupported
	}
	number, err := d.ReadValue()
	*v = jsonv1.Number(number)
	return err
}

// jsonCodec writes and reads values of T as JSON.
type jsonCodec[T any] struct {
	jsonType
	places places[T]
}

// outputs holds buffers, each without memory of its own between two uses.
var outputs = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func (c *jsonCodec[T]) append(dst []byte, v T) ([]byte, error) {
	if c.err != nil {
		return dst, c.err
	}
	p := c.places.get()
	*p = v
	c.times.toUTC(p)
	written, err := appendJSON(dst, c.present(p), c.quick)
	if c.places.put(p); err != nil {
		return dst, fmt.Errorf("%s: %w", c.name, jsonError{err, nil})
	}
	return written, nil
}

// appendJSON appends what p points to. It is not generic: in a package that does not import bytes, NewBuffer would not be
// inlined, and would allocate.
func appendJSON(dst []byte, p any, quick *quickjson.Codec) (written []byte, err error) {
	out := outputs.Get().(*bytes.Buffer)
	*out = *bytes.NewBuffer(dst)
	if !quick.Write(out, p) {
		out.Truncate(len(dst))
		err = json.MarshalWrite(out, p, writing)
	}
	written = out.Bytes()
	*out = bytes.Buffer{}
	outputs.Put(out)
	return written, err
}

var (
	byteOrderMark = []byte("\xEF\xBB\xBF")
	null          = []byte("null")
)

func (c *jsonCodec[T]) decode(src []byte) (v T, err error) {
	if c.err != nil {
		return v, c.err
	}
	text := bytes.TrimPrefix(src, byteOrderMark)
	if src == nil || bytes.Equal(bytes.TrimSpace(text), null) {
		return v, c.noNull(src == nil)
	}
	var none T
	p := c.places.get()
	err = c.read(text, p)
	if v = c.places.put(p); err != nil {
		return none, fmt.Errorf("%s: %w", c.name, jsonError{err, text})
	}
	return v, nil
}

// noNull is the error for a null, of Kafka or as JSON text, if T has no value for it.
func (c *jsonCodec[T]) noNull(kafka bool) error {
	switch kind := reflect.TypeFor[T]().Kind(); {
	case c.isOpt, kind == reflect.Pointer:
		return nil
	case kind == reflect.Map, kind == reflect.Slice, kind == reflect.Interface: // a nil one is written as null
		if !kafka {
			return nil
		}
	}
	return fmt.Errorf("%s: %w", c.name, ErrNull)
}
