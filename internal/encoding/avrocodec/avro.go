// SPDX-License-Identifier: Apache-2.0

// Package avrocodec implements package serde/avro. It also converts data of any schema to and from JSON, for connectors
// and commands.
package avrocodec

import (
	"fmt"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// Format returns the encoding of T with the given options.
func Format[T any](o *schemaclient.Options) (f schemaclient.Format[T], err error) {
	if o.Given != nil {
		f.Own = o.Given(sr.TypeAvro)
	} else if f.Own, err = derive[T](o.Name); err != nil {
		return f, err
	}
	own, err := parse(f.Own)
	if err != nil {
		return f, err
	}
	root := own.Root()
	flat, err := root.Schema()
	if err != nil {
		return f, err
	}
	c := newCodec[T](own)
	tagged, err := checkFields(root, c.present)
	f = schemaclient.Format[T]{
		Record: fullName(root), Own: f.Own, Flat: &schemaclient.Doc{Text: flat.String()},
		IsNull: nullable.IsNull[T](), KeyErr: checkKey(root), Reader: c.reader, Writer: c.writer, Shape: shape, Stored: stored(root),
	}
	if o.Given == nil {
		c.open = openTimes(root, tagged)
	}
	if len(c.open) > 0 {
		f.Like = c.like
	}
	return f, err
}

func parse(doc *schemaclient.Doc) (*avro.Schema, error) {
	var named avro.SchemaCache
	for _, r := range doc.Imports() {
		if _, err := named.Parse(r.Text); err != nil {
			return nil, fmt.Errorf("reference %q: %w", r.Name, err)
		}
	}
	return named.Parse(doc.Text)
}
