// SPDX-License-Identifier: Apache-2.0

// Package jsonread converts data encoded with any registry schema to JSON. It is apart from package jsonform so that
// the console, which every program links, does not bring the JSON Schema validator along.
package jsonread

import (
	"errors"

	"github.com/twmb/franz-go/pkg/sr"

	// Schemas import these files without a reference.
	_ "google.golang.org/protobuf/types/known/anypb"
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/emptypb"
	_ "google.golang.org/protobuf/types/known/fieldmaskpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"
	_ "google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/millrace/millrace/internal/encoding/avrocodec"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/protocodec"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/internal/encoding/schemaclient/derived"
)

// Reader returns a function that converts the data of a schema to JSON.
func Reader(doc *schemaclient.Doc) (_ schemaclient.Decoder[[]byte], err error) {
	var decode schemaclient.Decoder[[]byte]
	switch doc.Type {
	case sr.TypeAvro:
		decode, err = avrocodec.Rows(doc)
	case sr.TypeProtobuf:
		decode, err = protocodec.Rows(doc)
	default:
		return checkJSON, nil
	}
	s := derived.Parse(doc)
	if err != nil || s == nil {
		return decode, err
	}
	return func(payload []byte) ([]byte, error) {
		text, err := decode(payload)
		if err != nil {
			return nil, err
		}
		return s.Restore(text)
	}, nil
}

func checkJSON(payload []byte) ([]byte, error) {
	if v, ok := jsondoc.Parse(payload); ok {
		return v, nil
	}
	return nil, errors.New("it is not JSON")
}
