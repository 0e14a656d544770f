// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/encoding/protocodec"
	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/internal/encoding/schemaclient/derived"
	"github.com/millrace/millrace/internal/encoding/schemaclient/jsonform"
)

// A schemaReader decodes keys and values to JSON, using the registry's schemas that the records refer to.
type schemaReader struct {
	library  *schemaclient.Library[[]byte]
	rawBytes bool
}

func newSchemaReader(url string, rawBytes bool) (*schemaReader, error) {
	client := schemaclient.FromEnv(url)
	if err := client.Err(); err != nil {
		return nil, cli.Usagef("--registry: %v", err)
	}
	return &schemaReader{schemaclient.NewLibrary(client, func(doc *schemaclient.Doc) (schemaclient.Decoder[[]byte], error) {
		if doc.Type == sr.TypeProtobuf && derived.Parse(doc) == nil {
			return protocodec.JSON(doc) // Protobuf's own JSON mapping, with 64-bit integers as strings
		}
		return jsonform.Reader(doc)
	}), rawBytes}, nil
}

// types returns the decoders for a record's key and value. It returns the given decoders, which come from the user's
// flags, and replaces a nil one with a decoder that uses the record's schema.
func (s *schemaReader) types(r *kgo.Record, key, value byteType) (_, _ byteType) {
	if s != nil && key == nil {
		key = func(b []byte) ([]byte, error) {
			text, err := s.read(r, schemabinding.KeyHeader, b)
			if err != nil && !errors.Is(err, schemabinding.ErrUnavailable) {
				return b, nil // probably no schema: other keys can begin with the same bytes by chance
			}
			return text, err
		}
	}
	if s != nil && value == nil {
		value = func(b []byte) ([]byte, error) { return s.read(r, schemabinding.ValueHeader, b) }
	}
	return key, value
}

func (s *schemaReader) read(r *kgo.Record, header string, b []byte) ([]byte, error) {
	whole := b
	for _, h := range r.Headers {
		if h.Key == header {
			whole = slices.Concat(h.Value, b)
		}
	}
	if !schemaclient.Framed(whole) {
		return b, nil
	}
	origin := schemaclient.Origin{Subject: r.Topic + "-value", RawBytes: s.rawBytes}
	if header == schemabinding.KeyHeader {
		origin.Subject = r.Topic + "-key"
	}
	text, err := s.library.For(origin).Decode(whole)
	if err != nil {
		return nil, err
	}
	var line bytes.Buffer
	if err := json.Compact(&line, text); err != nil {
		return nil, fmt.Errorf("not JSON: %w", err)
	}
	return line.Bytes(), nil
}

// namesSchema reports whether a record's value appears to refer to a schema. Five leading zero bytes do not count: no
// schema has the id 0, and a small binary integer begins that way.
func namesSchema(r *kgo.Record) bool {
	return len(r.Value) > 5 && r.Value[0] == 0 && schemaclient.Framed(r.Value) && !bytes.HasPrefix(r.Value, make([]byte, 5)) ||
		slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == schemabinding.ValueHeader })
}
