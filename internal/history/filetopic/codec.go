// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"bytes"
	"encoding/json/jsontext"
	"reflect"
	"strings"

	"github.com/millrace/millrace/internal/encoding/serdecore"
)

// A codec translates between JSON and the encoded keys or values of a topic.
type codec struct {
	shape
	text     serdecore.Text
	serde    *serdecore.Untyped // nil if the encoding is unknown
	isJSON   bool               // the encoding is JSON already
	verbatim bool               // text.FromText takes the content of a string, and not JSON
	decoded  any                // a pointer, for canonical
}

func newCodec(text serdecore.Text) *codec {
	c := &codec{text: text, serde: text.Serde()}
	if c.serde == nil {
		c.text, c.shape = serdecore.Guess, shapeOf(reflect.TypeFor[any]())
		return c
	}
	t := c.serde.Type.Reflect()
	c.shape, c.decoded = shapeOf(t), c.serde.Type.New()
	c.isJSON = strings.HasPrefix(c.serde.Name, "json(") && c.serde.Link() == nil
	c.verbatim = c.kind == kindText && c.of == t
	return c
}

// encode returns the encoding of a JSON value. The result may alias the argument.
func (c *codec) encode(value jsontext.Value) ([]byte, error) {
	switch {
	case bytes.HasPrefix(value, []byte(`{"`+bytesColumn+`":`)):
		return serdecore.Guess.FromText(string(value))
	case c.isJSON:
		return value, nil
	case (c.verbatim || c.serde == nil) && value.Kind() == '"':
		value = unquoted(value)
	}
	return c.text.FromText(string(value))
}

// canonical returns the bytes that the program would write for an encoded key. Equal keys must have equal bytes.
func (c *codec) canonical(key []byte) ([]byte, error) {
	if !c.isJSON {
		return key, nil
	}
	if err := c.serde.Decode(c.decoded, key); err != nil {
		return nil, err
	}
	return c.serde.Encode(c.decoded)
}

// toJSON returns encoded bytes as JSON on one line. The result may alias the argument.
func (c *codec) toJSON(data []byte) (jsontext.Value, error) {
	if c.isJSON && len(data) > 0 && data[0] != ' ' && !bytes.ContainsAny(data, "\r\n") {
		return data, nil
	}
	return c.text.ToJSON(data)
}

func (c *codec) nullable() bool { return c.serde == nil || c.serde.Nullable() }

// unquoted returns the content of a valid JSON string, which may alias it.
func unquoted(value jsontext.Value) []byte {
	if bytes.IndexByte(value, '\\') < 0 {
		return value[1 : len(value)-1]
	}
	text, _ := jsontext.AppendUnquote(nil, value) // it is valid
	return text
}

// appendQuoted appends text as a JSON string.
func appendQuoted[T string | []byte](dst []byte, text T) []byte {
	dst, _ = jsontext.AppendQuote(dst, text) // invalid UTF-8 is replaced
	return dst
}

// appendName begins a member of the object that dst ends with.
func appendName[T string | []byte](dst []byte, name T) []byte {
	if dst[len(dst)-1] != '{' {
		dst = append(dst, ',')
	}
	return append(appendQuoted(dst, name), ':')
}

func isNull(value jsontext.Value) bool { return len(value) == 0 || value[0] == 'n' }
