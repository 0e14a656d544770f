// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// If a whole Avro schema is "bytes", Avro puts their length before them, and Confluent's serializers write them raw. No
// reader can tell the two apart: 02 5A is the one byte 5A, or two raw bytes. So the user says which a topic has.

func (d *Doc) isBytes() bool {
	schema := jsondoc.Of([]byte(d.Text))
	return d.Type == sr.TypeAvro && (string(schema) == `"bytes"` || string(schema.Get("type")) == `"bytes"`)
}

// RawEncoder returns an encoder that leaves the length out if the schema is "bytes".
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

// bytesDecoder returns the decoder for data that is raw, or not, if the schema is "bytes".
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
