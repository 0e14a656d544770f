// SPDX-License-Identifier: Apache-2.0

package convert

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// jsonText is the converter for JSON. With "schemas.enable", the JSON in a topic is wrapped in an envelope, the object
// {"schema": ..., "payload": ...} of Kafka's JsonConverter.
type jsonText struct {
	Envelope  bool   `connect:"schemas.enable" doc:"Records are objects of a schema and a payload. In Kafka Connect the default is true."`
	Defaults  bool   `connect:"replace.null.with.default" doc:"A null in an envelope becomes its schema's default. In Kafka Connect the default is true."`
	Decimals  string `connect:"decimal.format" oneof:"BASE64,NUMERIC" doc:"Has no effect: both forms are read, and numbers are written."`
	CacheSize int    `connect:"schemas.cache.size" default:"1000" doc:"The number of envelope schemas to cache."`
}

func (c jsonText) Decoder(_ context.Context, key bool) (connect.Step, error) {
	known := map[string]*schema{}
	var envelope jsondoc.Object
	return plainStep(key, func(data []byte) (_ []byte, err error) {
		v, ok := jsondoc.Parse(data)
		switch {
		case !ok && schemaclient.Framed(data):
			return nil, errors.New("it is not JSON, and seems to start with a schema id: use the converter Avro, Protobuf or JSONSchema")
		case !ok:
			return nil, errors.New("it is not JSON: the converter String reads text")
		case !c.Envelope || v.Kind() == jsondoc.KindNull:
			return orNil(v), nil
		}
		envelope = v.Fields(envelope)
		text, payload := envelope.Get("schema"), envelope.Get("payload")
		if len(envelope) != 2 || text == nil || payload == nil {
			return nil, errors.New("it is not an object of just schema and payload: for plain JSON set schemas.enable=false")
		}
		s := known[string(text)]
		if s == nil {
			if s, err = parseSchema(text); err != nil {
				return nil, fmt.Errorf("schema: %w", err)
			}
			if len(known) >= c.CacheSize {
				clear(known)
			}
			known[string(text)] = s
		}
		v, err = s.convert(payload, c.Defaults)
		return orNil(v), err
	}), nil
}

func orNil(v jsondoc.Value) []byte {
	if v.Kind() == jsondoc.KindNull {
		return nil
	}
	return v
}

// Encoder writes JSON. If it writes an envelope, the schema is null, as in Kafka Connect for data without a schema.
func (c jsonText) Encoder(_ context.Context, key bool) (connect.Step, error) {
	return plainStep(key, func(data []byte) ([]byte, error) {
		if !utf8.Valid(data) {
			data = jsondoc.String(base64.StdEncoding.EncodeToString(data))
		}
		if c.Envelope {
			return slices.Concat([]byte(`{"schema":null,"payload":`), jsondoc.Of(data), []byte("}")), nil
		}
		return jsondoc.Of(data), nil
	}), nil
}
