// SPDX-License-Identifier: Apache-2.0

// Package jsonform converts between JSON and data encoded with any registry schema, for connectors and commands.
package jsonform

import (
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/avrocodec"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/jsonschemacodec"
	"github.com/millrace/millrace/internal/encoding/protocodec"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/internal/encoding/schemaclient/derived"
	"github.com/millrace/millrace/internal/encoding/schemaclient/jsonread"
)

// Reader returns a function that converts the data of a schema to JSON.
func Reader(doc *schemaclient.Doc) (schemaclient.Decoder[[]byte], error) { return jsonread.Reader(doc) }

// Writer returns the reverse of [Reader]. The argument message is the full name of a Protobuf message, or "" for the
// schema's first message.
func Writer(doc *schemaclient.Doc, message string) (schemaclient.Encoder[[]byte], error) {
	if s := derived.Parse(doc); s != nil {
		return func(dst, data []byte) ([]byte, error) { return s.Append(dst, jsondoc.Of(data), nil) }, nil
	}
	switch doc.Type {
	case sr.TypeAvro:
		return avrocodec.FromRows(doc)
	case sr.TypeProtobuf:
		return protocodec.FromRows(doc, message)
	default:
		return jsonschemacodec.FromRows(doc)
	}
}
