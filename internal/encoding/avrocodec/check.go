// SPDX-License-Identifier: Apache-2.0

package avrocodec

import (
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/internal/encoding/lossless"
	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// These checks reject types and schemas that the library would accept, but whose data it would silently lose or change.

var errOptField = errors.New("a nullable field must be a pointer, not an opt.V")

// stored describes which parts of a value the schema loses, so that state stores can save those parts separately.
func stored(root *avro.SchemaNode) *lossless.Format {
	f := &lossless.Format{
		Tag: "avro", Precision: time.Millisecond, Hidden: func(reflect.Type) string { return "" },
		Own: func(t reflect.Type, _ bool) (bool, error) {
			return reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextMarshaler]()), nil
		},
	}
	walk(root, func(n *avro.SchemaNode) {
		if u := unit(n); u == "date" || strings.HasPrefix(u, "time-") {
			f.Precision = 0
		}
	})
	return f
}

func checkKey(root *avro.SchemaNode) (err error) {
	walk(root, func(n *avro.SchemaNode) {
		if n.Values != nil {
			err = errors.New("a key can't hold a map, whose entries have no order")
		}
	})
	return err
}

// checkFields requires that each Go struct has exactly the fields of its Avro record. It returns the time fields whose
// struct tag specifies milliseconds.
func checkFields(root *avro.SchemaNode, t reflect.Type) (tagged map[timePlace]bool, err error) {
	c := fieldCheck{namesIn(root), map[[2]any]bool{}, map[timePlace]bool{}}
	return c.tagged, c.value(root, t)
}

type fieldCheck struct {
	names
	seen   map[[2]any]bool
	tagged map[timePlace]bool
}

func (c fieldCheck) value(n *avro.SchemaNode, t reflect.Type) error {
	if nullable.IsOpt(t) {
		return errOptField
	}
	choices := c.choices(n)
	if len(choices) != 1 || c.seen[[2]any{n, t}] {
		return nil
	}
	c.seen[[2]any{n, t}] = true
	switch n, t = choices[0], nullable.Present(t); {
	case n.Type == "record" && t.Kind() == reflect.Struct:
		return c.record(n, t)
	case element(n) != nil && slices.Contains([]reflect.Kind{reflect.Slice, reflect.Array, reflect.Map}, t.Kind()):
		return c.value(element(n), t.Elem())
	}
	return nil
}

func (c fieldCheck) record(n *avro.SchemaNode, t reflect.Type) error {
	fields := schemaclient.Fields(t, "avro")
	if len(fields) == 0 && t.NumField() > 0 {
		return fmt.Errorf("%v has no exported field", t)
	}
	for i, want := range n.Fields {
		at := slices.IndexFunc(fields, func(f schemaclient.Field) bool { return f.Name == want.Name })
		if at < 0 {
			return fmt.Errorf("%v has no field with the tag `avro:%q`, which record %s needs", t, want.Name, n.Name)
		}
		if err := c.value(&n.Fields[i].Type, fields[at].Type); err != nil {
			return fmt.Errorf("field %q: %w", want.Name, err)
		}
		c.tagged[timePlace{schemaclient.ShortName(n.Name), want.Name}] = slices.Contains(fields[at].Options, millis)
		fields = slices.Delete(fields, at, at+1)
	}
	if len(fields) > 0 {
		return fmt.Errorf("record %s lacks the field %q of %v: add it, or tag it `avro:\"-\"`", n.Name, fields[0].Name, t)
	}
	return nil
}

// checkUnits rejects a time whose unit differs between the writer's and the reader's schema. Avro resolves times as
// plain numbers, so microseconds would be read as milliseconds.
func checkUnits(writer, reader *avro.SchemaNode) error {
	return unitCheck{namesIn(writer), namesIn(reader), map[[2]any]bool{}}.value(writer, reader)
}

type unitCheck struct {
	writer, reader names
	seen           map[[2]any]bool
}

func (c unitCheck) value(writer, reader *avro.SchemaNode) error {
	choices := c.reader.choices(reader)
	for _, w := range c.writer.choices(writer) {
		for _, r := range choices {
			matches := len(choices) == 1 || w.Type == r.Type && schemaclient.ShortName(w.Name) == schemaclient.ShortName(r.Name)
			if !matches || c.seen[[2]any{w, r}] {
				continue
			}
			c.seen[[2]any{w, r}] = true
			if err := c.pair(w, r); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c unitCheck) pair(w, r *avro.SchemaNode) error {
	if unit(w) != "" && unit(r) != "" && unit(w) != unit(r) {
		return fmt.Errorf("%s would be read as %s", w.LogicalType, r.LogicalType)
	}
	if element(w) != nil && element(r) != nil {
		return c.value(element(w), element(r))
	}
	for i, f := range r.Fields {
		at := slices.IndexFunc(w.Fields, func(x avro.SchemaField) bool { return x.Name == f.Name || slices.Contains(f.Aliases, x.Name) })
		if at < 0 {
			continue
		}
		if err := c.value(&w.Fields[at].Type, &r.Fields[i].Type); err != nil {
			return fmt.Errorf("field %q: %w", f.Name, err)
		}
	}
	return nil
}

func unit(n *avro.SchemaNode) string {
	if u := strings.TrimPrefix(n.LogicalType, "local-"); u == "date" || strings.HasPrefix(u, "time") {
		return u
	}
	return ""
}
