// SPDX-License-Identifier: Apache-2.0

// Package convert provides the converters of Kafka Connect and Confluent, with the same names and options.
//
// A converter translates between a topic's bytes and the JSON or text that connectors and transforms work on. Nulls
// stay null. A connector's config selects converters by name. docs/guide/connectors/transforms.md is the manual.
package convert

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/ianaindex"

	"github.com/millrace/millrace/connect"
)

// Plugins returns all converters.
func Plugins() connect.Plugins {
	const kafka, confluent = "org.apache.kafka.connect.", "io.confluent.connect."
	plugin := func(name, class, doc string, value connect.Converter) connect.Plugin {
		return connect.Plugin{Name: name, Aliases: []string{class}, Doc: doc, Value: value}
	}
	return connect.Plugins{
		plugin("ByteArray", kafka+"converters.ByteArrayConverter", "Leaves bytes as they are.", byteArray{}),
		plugin("String", kafka+"storage.StringConverter", "Text, in UTF-8 or another encoding.", text{}),
		plugin("JSON", kafka+"json.JsonConverter", "JSON, with or without the envelope of schema and payload.", jsonText{}),
		plugin("Boolean", kafka+"converters.BooleanConverter", "A boolean in one byte.", boolean()),
		plugin("Short", kafka+"converters.ShortConverter", "An integer of 16 bits, big endian.", integer(2)),
		plugin("Integer", kafka+"converters.IntegerConverter", "An integer of 32 bits, big endian.", integer(4)),
		plugin("Long", kafka+"converters.LongConverter", "An integer of 64 bits, big endian.", integer(8)),
		plugin("Float", kafka+"converters.FloatConverter", "A floating-point number of 32 bits, big endian.", float32s()),
		plugin("Double", kafka+"converters.DoubleConverter", "A floating-point number of 64 bits, big endian.", float64s()),
		plugin("Avro", confluent+"avro.AvroConverter", "Avro with a schema registry.", registered{format: sr.TypeAvro}),
		plugin("Protobuf", confluent+"protobuf.ProtobufConverter", "Protobuf with a schema registry.", registered{format: sr.TypeProtobuf}),
		plugin("JSONSchema", confluent+"json.JsonSchemaConverter", "JSON with a schema registry.", registered{format: sr.TypeJSON}),
	}
}

// step returns a Step that applies the function convert to a record's key if key is true, and otherwise to its value. A
// null stays null.
func step(key bool, convert func(r *connect.Record, data []byte) ([]byte, error)) connect.Step {
	return func(r *connect.Record) (bool, error) {
		data := &r.Value
		if key {
			data = &r.Key
		}
		if *data == nil {
			return true, nil
		}
		converted, err := convert(r, *data)
		if err == nil {
			*data = converted
		}
		return err == nil, err
	}
}

// plainStep is like step, for a conversion that needs only the key or value.
func plainStep(key bool, convert func(data []byte) ([]byte, error)) connect.Step {
	return step(key, func(_ *connect.Record, data []byte) ([]byte, error) { return convert(data) })
}

// schemaless accepts "schemas.enable", which configs often set on every converter.
type schemaless struct {
	Schemas bool `connect:"schemas.enable" doc:"Has no effect: it is an option of JSON."`
}

type byteArray struct{ schemaless }

func (byteArray) Decoder(context.Context, bool) (connect.Step, error) { return nil, nil }
func (byteArray) Encoder(context.Context, bool) (connect.Step, error) { return nil, nil }

type text struct {
	Encoding string `connect:"converter.encoding" alias:"encoding" default:"UTF-8" doc:"The topic's encoding, such as ISO-8859-1 or UTF-16BE."`
	schemaless
}

// charset returns the configured encoding, or nil for UTF-8, which needs no conversion.
func (c text) charset() (encoding.Encoding, error) {
	if strings.EqualFold(strings.ReplaceAll(c.Encoding, "-", ""), "UTF8") {
		return nil, nil
	}
	e, _ := ianaindex.IANA.Encoding(c.Encoding) // nil if unknown or unsupported
	if e == nil {
		return nil, fmt.Errorf("converter.encoding: %q is not the IANA name of a known encoding", c.Encoding)
	}
	return e, nil
}

func (c text) Decoder(_ context.Context, key bool) (connect.Step, error) {
	e, err := c.charset()
	if e == nil {
		return nil, err
	}
	return plainStep(key, e.NewDecoder().Bytes), nil
}

func (c text) Encoder(_ context.Context, key bool) (connect.Step, error) {
	e, err := c.charset()
	if e == nil {
		return nil, err
	}
	encoder := e.NewEncoder()
	return plainStep(key, func(data []byte) ([]byte, error) {
		if !utf8.Valid(data) {
			return nil, errors.New("it is not text in UTF-8")
		}
		return encoder.Bytes(data)
	}), nil
}
