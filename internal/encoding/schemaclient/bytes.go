// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// isBytes reports whether the whole schema is Avro's "bytes". Avro prefixes such data with its length, but Confluent's
// serializers write it raw. No reader can distinguish the two: 02 5A is either the one byte 5A or two raw bytes. So the
// user must declare which form a topic has.

func (d *Doc) isBytes() bool {
	schema := jsondoc.Of([]byte(d.Text))
	return d.Type == sr.TypeAvro && (string(schema) == `"bytes"` || string(schema.Get("type")) == `"bytes"`)
}

// RawEncoder returns an encoder that omits the length prefix if the schema is "bytes".
func RawEncoder[T any](doc *Doc, encode Encoder[T]) Encoder[T] {
	if !doc.isBytes() {
		return encode
	}
	return func(dst []byte, v T) ([]byte, error) {
		out, err := encode(dst, v)
		if err != nil {
			return dst, err
		}
		_, length := binary.Varint(out[len(dst):])
		return slices.Delete(out, len(dst), len(dst)+length), nil
	}
}

// bytesDecoder adapts decode if the schema is "bytes". If raw is set it expects no length prefix, and otherwise it
// verifies the prefix.
func bytesDecoder[T any](doc *Doc, decode Decoder[T], raw bool) Decoder[T] {
	if !doc.isBytes() {
		return decode
	}
	return func(payload []byte) (v T, _ error) {
		if raw {
			payload = append(binary.AppendVarint(nil, int64(len(payload))), payload...)
		} else if length, n := binary.Varint(payload); n <= 0 || length != int64(len(payload)-n) {
			return v, errors.New("the bytes do not begin with their length: if Confluent's serializers wrote them, " +
				"use schema.RawBytes(), a converter's raw.bytes=true, or --raw-bytes")
		}
		return decode(payload)
	}
}
