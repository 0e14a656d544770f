// SPDX-License-Identifier: Apache-2.0

// Package parquet lets the sink of package connect/file write Parquet:
//
//	file.Sink{Path: "lake", Format: "parquet", Parquet: parquet.Format{}}
//
// Importing it also lets the flags --input and --output of millrace.Main read and write Parquet files:
//
//	import _ "github.com/millrace/millrace/connect/s3/parquet"
//
// This package is in the S3 connector's module, so that the main module does not depend on a Parquet library. Importing
// it does not link an S3 client.
package parquet

import (
	"encoding/json"
	"io"
	"iter"

	"github.com/millrace/millrace/connect/fileopt"
	"github.com/millrace/millrace/connect/s3/internal/columnar"
	"github.com/millrace/millrace/internal/encoding/formats"
)

func init() { //nolint:gochecknoinits // a blank import registers the format
	formats.ParquetCodec = &formats.Codec{
		Parquet: Format{},
		Rows:    func(in io.ReaderAt, size int64) iter.Seq2[[]byte, error] { return columnar.Rows(in, size, 0) },
	}
}

// Format is the value for the field Parquet of file.Sink, and for file.PluginsWith.
type Format struct{}

// NewSchemas implements [fileopt.Parquet].
func (Format) NewSchemas() fileopt.Schemas { return new(schemas) }

type schemas struct{ all columnar.Schemas }

func (s *schemas) Fit(topic string, declared, row []byte) (fileopt.Schema, error) {
	fitted, err := s.all.Fit(topic, declared, row)
	return schema{fitted}, err
}

func (s *schemas) Restore(topic string, inferred json.RawMessage) error {
	var columns []columnar.Column
	if err := json.Unmarshal(inferred, &columns); err != nil {
		return err
	}
	s.all.Restore(topic, columns)
	return nil
}

type schema struct{ *columnar.Schema }

func (s schema) Inferred() json.RawMessage {
	if s.Declared() {
		return nil
	}
	text, _ := json.Marshal(s.Columns()) // numbers and strings always encode
	return text
}
