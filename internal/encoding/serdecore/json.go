// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/serdecore/quickjson"
)

// JSONOf is serde.JSON without a type parameter.
func JSONOf(t Type, onlyKnownFields bool) Untyped {
	return newJSONType(t.Reflect(), false, onlyKnownFields).serde(t).Noted(jsonFormat)
}

func (j *jsonType) serde(t Type) Untyped {
	s := codec{append: j.append, decode: j.decode}.serde(t, j.name)
	s.Err = j.err
	return s
}

// A jsonType is the state of the JSON serde of one type.
type jsonType struct {
	name    string
	kind    reflect.Kind
	err     error // why the type cannot be represented in JSON
	reading json.Options
	quick   *quickjson.Codec
	isOpt   bool     // the type is an opt.V, and only its Value is encoded
	times   keyTimes // times to convert to UTC, if the type is a key
}

func newJSONType(t reflect.Type, key, onlyKnown bool) *jsonType {
	j := &jsonType{
		kind: t.Kind(), name: "json(" + pointee(t).String() + ")", err: jsonShape(t, key), isOpt: nullable.IsOpt(t),
		reading: json.JoinOptions(reading, json.RejectUnknownMembers(onlyKnown)),
	}
	if j.isOpt {
		t = nullable.Present(t)
	}
	j.quick = quickjson.For(t, onlyKnown)
	return j
}

// present returns p, or for an opt.V the pointer to its Value.
func (j *jsonType) present(p any) any {
	if !j.isOpt {
		return p
	}
	return present(p)
}

// read decodes JSON other than null into the zero value that p points to.
func (j *jsonType) read(text []byte, p any) (err error) {
	if to := j.present(p); !j.quick.Read(text, to) {
		reflect.ValueOf(to).Elem().SetZero()
		err = json.Unmarshal(text, to, j.reading)
	}
	j.times.toUTC(p)
	return err
}

// The options of encoding/json, except for the differences that the comment of serde.JSON lists.
var (
	writing = quickjson.Writing
	reading = json.JoinOptions(jsonv1.DefaultOptionsV1(),
		jsonv1.ReportErrorsWithLegacySemantics(false), jsontext.AllowInvalidUTF8(false), jsonv1.UnmarshalArrayFromAnyLength(false),
		json.WithUnmarshalers(json.UnmarshalFromFunc(exactNumber)))
)

// exactNumber decodes a number into an any as a json.Number, which keeps all its digits.
func exactNumber(d *jsontext.Decoder, v *any) error {
	if d.PeekKind() != '0' {
		return errors.ErrUnsupported
	}
	number, err := d.ReadValue()
	*v = jsonv1.Number(number)
	return err
}

// outputs is a pool of bytes.Buffer values. Only the structs are reused: each writes into its caller's slice.
var outputs = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func (j *jsonType) append(dst []byte, p any) ([]byte, error) {
	if j.err != nil {
		return dst, j.err
	}
	j.times.toUTC(p)
	written, err := appendJSON(dst, j.present(p), j.quick)
	if err != nil {
		return dst, fmt.Errorf("%s: %w", j.name, jsonError{err, nil})
	}
	return written, nil
}

// appendJSON appends the JSON encoding of *p.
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

func (j *jsonType) decode(p any, src []byte) error {
	if j.err != nil {
		return j.err
	}
	text := bytes.TrimPrefix(src, byteOrderMark)
	if src == nil || bytes.Equal(bytes.TrimSpace(text), null) {
		return j.checkNull(src == nil)
	}
	if err := j.read(text, p); err != nil {
		return fmt.Errorf("%s: %w", j.name, jsonError{err, text})
	}
	return nil
}

// checkNull returns an error if the type cannot represent a null. The argument is true for a Kafka null, and false for
// the JSON text "null".
func (j *jsonType) checkNull(kafka bool) error {
	switch {
	case j.isOpt, j.kind == reflect.Pointer:
		return nil
	case j.kind == reflect.Map, j.kind == reflect.Slice, j.kind == reflect.Interface: // their nil values encode as JSON null
		if !kafka {
			return nil
		}
	}
	return fmt.Errorf("%s: %w", j.name, ErrNull)
}
