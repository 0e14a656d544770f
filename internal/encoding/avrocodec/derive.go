// SPDX-License-Identifier: Apache-2.0

package avrocodec

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// derive returns the schema of T. The library derives schemas only for structs, so derive wraps T in one.
func derive[T any](name string) (*schemaclient.Doc, error) {
	t, schemaFor := reflect.TypeFor[T](), avro.SchemaFor[struct{ Value T }]
	if nullable.IsOpt(t) {
		schemaFor = avro.SchemaFor[T]
	}
	short := schemaclient.ShortName(name)
	outer, err := schemaFor(avro.WithName("_outer"), avro.WithNamespace(strings.TrimSuffix(strings.TrimSuffix(name, short), ".")))
	if err != nil && strings.Contains(err.Error(), "V[") {
		return nil, fmt.Errorf("%w: %w", errOptField, err)
	}
	if err != nil {
		return nil, err
	}
	root := &outer.Root().Fields[0].Type
	if t.Kind() == reflect.Pointer && len(root.Branches) == 2 {
		root = &root.Branches[1]
	}
	if name != "" {
		if root.Name == "" {
			return nil, fmt.Errorf("schema.Name: an Avro %s has no name", root.Type)
		}
		rename(root, short)
	}
	s, err := root.Schema()
	if err != nil {
		return nil, err
	}
	return &schemaclient.Doc{Text: s.String()}, nil
}

// rename gives the root type the name short. It also updates the references of a recursive type to itself.
func rename(root *avro.SchemaNode, short string) {
	types := namesIn(root)
	root.Name = short
	walk(root, func(n *avro.SchemaNode) {
		if n != root && types.resolve(n) == root {
			*n = avro.SchemaNode{Type: fullName(root)}
		}
	})
}
