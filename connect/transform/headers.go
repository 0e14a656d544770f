// SPDX-License-Identifier: Apache-2.0

package transform

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

type insertHeader struct {
	Header string `connect:"header,required" doc:"The name of the header."`
	Value  string `connect:"value.literal,required" doc:"Its value."`
}

func (t insertHeader) Step() (connect.Step, error) {
	header := connect.Header{Key: t.Header, Value: []byte(t.Value)}
	return func(r *connect.Record) (bool, error) {
		r.Headers = append(slices.Clip(r.Headers), header)
		return true, nil
	}, nil
}

type dropHeaders struct {
	Headers []string `connect:"headers,required" doc:"The names of the headers."`
}

func (t dropHeaders) Step() (connect.Step, error) {
	return func(r *connect.Record) (bool, error) {
		for _, name := range t.Headers {
			r.Headers = r.Headers.Without(name)
		}
		return true, nil
	}, nil
}

type headerFrom struct {
	Fields    []string `connect:"fields,required" doc:"The fields."`
	Headers   []string `connect:"headers,required" doc:"The names of their headers, in the same order."`
	Operation string   `connect:"operation,required" oneof:"move,copy" doc:"Whether the fields are removed or stay."`
	syntax
	side
}

func (t headerFrom) Step() (connect.Step, error) {
	if len(t.Fields) != len(t.Headers) {
		return nil, fmt.Errorf("headers: %d names for %d fields", len(t.Headers), len(t.Fields))
	}
	paths, err := t.paths("fields", t.Fields...)
	remove := func(jsondoc.Value) (jsondoc.Value, error) { return nil, nil }
	return t.objectStep(func(r *connect.Record, o jsondoc.Object) (_ jsondoc.Object, err error) {
		headers := slices.Grow(slices.Clip(r.Headers), len(paths))
		for i, p := range paths {
			v, err := p.get(o)
			if err != nil {
				return nil, err
			}
			headers = append(headers, connect.Header{Key: t.Headers[i], Value: v.Data()})
		}
		for i := 0; i < len(paths) && t.Operation == "move" && err == nil; i++ {
			o, err = paths[i].update(o, remove)
		}
		r.Headers = headers
		return o, err
	}), err
}
