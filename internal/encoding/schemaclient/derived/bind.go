// SPDX-License-Identifier: Apache-2.0

package derived

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// maxFields limits the growth of a record whose field names are really data, such as ids. It leaves room for database
// tables, which have up to 4,096 columns.
const maxFields = 8192

// A row holds the values of an object, in the field order of its record.
type row struct {
	text   jsondoc.Value
	cells  []cell // by field
	absent []string
}

// A cell is the value of a field.
type cell struct {
	*branch // nil for null
	value   jsondoc.Value
	rows    []*row // of an Object or a List
}

// A binder matches each value of a JSON object to a branch of its field, that is, to one type of the field's union.
type binder struct {
	format format
	extend bool // add missing fields and branches
}

// declare adds the fields that the hints name to the record, even if no object has had them yet.
func (b binder) declare(r *record, hints *Hints) error {
	if hints == nil || !hints.Declared {
		return nil
	}
	for _, name := range hints.names {
		hint := hints.Of(name)
		chosen, err := b.choose(r, r.field(name), hint.Type)
		if err == nil && chosen.of != nil {
			err = b.declare(chosen.of, hint.Fields)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (b binder) bind(r *record, object jsondoc.Value, hints *Hints, depth int) (*row, error) {
	if object.Kind() != jsondoc.KindObject {
		return nil, errors.New("it is not a JSON object, and only objects have a derived schema")
	}
	members := object.Fields(nil)
	values := make([]jsondoc.Value, len(r.fields))
	for _, m := range members {
		i, ok := r.byName[string(m.Name)]
		switch {
		case ok:
			values[i] = m.Value
		case !b.extend:
			return nil, fmt.Errorf("%.60s: %w", m.Name, ErrUnfit)
		case len(r.fields) >= maxFields:
			return nil, fmt.Errorf("its schema would have more than %d fields in one object", maxFields)
		default:
			r.field(string(m.Name))
			values = append(values, m.Value)
		}
	}
	bound := &row{text: object, cells: make([]cell, len(values))}
	for i, v := range values {
		f, hint := r.fields[i], hints.Of(r.fields[i].name)
		var err error
		switch {
		case v == nil:
			bound.absent = append(bound.absent, f.name)
			if own := f.branch(b.format.reduce(hint.Type)); own != nil && own.holds(hint.Placeholder) {
				bound.cells[i] = cell{branch: own, value: hint.Placeholder}
			}
		case v.Kind() != jsondoc.KindNull:
			bound.cells[i], err = b.cell(r, f, v, hint, depth+1)
		case b.extend && len(f.branches) == 0: // Protobuf has no field without a type
			r.add(f, b.format.reduce(cmp.Or(hint.Type, Type{Kind: Text})))
		}
		if err != nil {
			return nil, fmt.Errorf("%.60s: %w", f.name, err)
		}
	}
	return bound, nil
}

func (b binder) cell(r *record, f *field, v jsondoc.Value, hint Hint, depth int) (c cell, err error) {
	c.value = v
	if c.branch, err = b.choose(r, f, typeOf(v, hint.Type, depth)); err != nil || c.of == nil {
		return c, err
	}
	objects := []jsondoc.Value{v}
	if c.Kind == List {
		objects = v.Elements()
	}
	c.rows = make([]*row, len(objects))
	for i := 0; i < len(objects) && err == nil; i++ {
		c.rows[i], err = b.bind(c.of, objects[i], hint.Fields, depth)
	}
	return c, err
}

// choose returns the branch of f that holds values of type t.
func (b binder) choose(r *record, f *field, t Type) (*branch, error) {
	t = b.format.reduce(t)
	if slices.ContainsFunc(f.branches, func(has *branch) bool { return has.Type != t && b.format.collide(has.Type, t) }) {
		t = t.general()
	}
	if found := f.branch(t); found != nil {
		return found, nil
	}
	if !b.extend {
		return nil, ErrUnfit
	}
	return r.add(f, t), nil
}
