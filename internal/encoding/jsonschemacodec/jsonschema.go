// SPDX-License-Identifier: Apache-2.0

// Package jsonschemacodec implements package serde/jsonschema. It also validates JSON against any schema, for
// connectors.
package jsonschemacodec

import (
	"bytes"
	"cmp"
	"errors"
	"reflect"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/jsonschemacodec/quickschema"
	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/serde"
)

// Format returns the encoding of T with the given options.
func Format[T any](o *schemaclient.Options) (f schemaclient.Format[T], err error) {
	c, t := codec[T]{plain: serde.JSON[T]()}, nullable.Present(reflect.TypeFor[T]())
	if c.plain.Err != nil {
		return f, c.plain.Err
	}
	name := cmp.Or(o.Name, t.Name(), t.Kind().String())
	if c.derived, err = derive(t, name); err != nil {
		return f, err
	}
	if c.goType, err = compile(c.derived); err != nil {
		return f, err
	}
	doc := c.derived
	if o.Given != nil {
		doc = o.Given(sr.TypeJSON)
	}
	own, err := c.fit(doc)
	if err != nil {
		return f, err
	}
	return schemaclient.Format[T]{
		Record: cmp.Or(own.Title, name), Own: doc, IsNull: c.plain.IsNull, Plain: c.plain,
		Reader: c.reader, Writer: c.writer, Shape: shape,
	}, nil
}

type codec[T any] struct {
	plain   serde.Serde[T]
	derived *schemaclient.Doc
	goType  *jsonschema.Schema // the derived schema, compiled
}

// fit compiles a schema and compares it with the Go type.
func (c codec[T]) fit(doc *schemaclient.Doc) (*jsonschema.Schema, error) {
	s, err := compile(doc)
	if err != nil {
		return nil, err
	}
	return s, checkTypes(s, c.goType, map[[2]*jsonschema.Schema]bool{})
}

// reader returns a decoder for data of the schema doc. It also accepts a schema that does not compile here, for example
// because of Java regular expressions, since JSON can be decoded without its schema.
func (c codec[T]) reader(doc *schemaclient.Doc) (schemaclient.Decoder[T], error) {
	if s, err := c.fit(doc); s != nil && err != nil {
		return nil, err
	}
	return c.plain.Decode, nil
}

func (c codec[T]) writer(doc *schemaclient.Doc) (schemaclient.Encoder[T], error) {
	if doc == c.derived {
		return c.plain.Append, nil
	}
	s, err := c.fit(doc)
	if err != nil {
		return nil, err
	}
	quick := quickschema.Of(s)
	return func(dst []byte, v T) ([]byte, error) {
		out, err := c.plain.Append(dst, v)
		if err != nil {
			return dst, err
		}
		if quick.Accepts(out[len(dst):]) {
			return out, nil
		}
		return out, validate(s, out[len(dst):])
	}, nil
}

func validate(s *jsonschema.Schema, text []byte) error {
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return err
	}
	if err := s.Validate(v); err != nil {
		_, causes, _ := strings.Cut(err.Error(), "\n- ")
		return errors.New("the value does not match its schema: " + strings.Join(strings.Fields(cmp.Or(causes, err.Error())), " "))
	}
	return nil
}
