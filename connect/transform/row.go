// SPDX-License-Identifier: Apache-2.0

package transform

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/envelope"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// An objectEdit changes an object in place.
type objectEdit = func(jsondoc.Object) (jsondoc.Object, error)

// An eventPlan describes how a transform edits the change events of one table. It has one edit for the event's rows
// ("before" and "after"), and one for the envelope, which is the event object around the rows.
type eventPlan struct {
	row, envelope objectEdit
	columns       jsondoc.Value
	key           []string // fields that the record's key must have
}

// editStep returns a Step that applies the same edits to the rows of change events and to plain objects.
func (s side) editStep(edits fieldEdits) connect.Step {
	return s.rowStep(func(_ *connect.Record, o jsondoc.Object) (jsondoc.Object, error) { return edits.apply(o) }, edits.plan)
}

// rowStep returns a Step that edits objects. For a change event, it applies the eventPlan that the function plan
// returns for the event's table. For any other object, it calls the function plain.
func (s side) rowStep(plain func(*connect.Record, jsondoc.Object) (jsondoc.Object, error), plan func(*envelope.Event, envelope.Table) (eventPlan, error)) connect.Step {
	other := s.objectStep(plain)
	if s.key {
		return other
	}
	var plans envelope.Plans[eventPlan]
	return func(r *connect.Record) (bool, error) {
		e := envelope.Parse(r.Value)
		if e == nil {
			return other(r)
		}
		p, err := plans.For(r, e, plan)
		if err == nil {
			err = p.apply(r, e)
		}
		if err != nil {
			return false, fmt.Errorf("value: %w", err)
		}
		return true, nil
	}
}

func (p eventPlan) apply(r *connect.Record, e *envelope.Event) (err error) {
	for _, name := range p.key {
		if key := jsondoc.Of(r.Key); key.Kind() == jsondoc.KindObject && key.Get(name) == nil {
			return fmt.Errorf("the column %q is part of the key: first rename it there too, with ReplaceField$Key", name)
		}
	}
	for _, row := range []*jsondoc.Object{&e.Before, &e.After} {
		if *row == nil {
			continue
		}
		if *row, err = p.row(*row); err != nil {
			return err
		}
	}
	e.Declare(p.columns)
	value := e.Value()
	if p.envelope != nil {
		o, err := p.envelope(value.Fields(nil))
		if err != nil {
			return err
		}
		value = o.Value()
	}
	r.Value = value
	return nil
}

// locate resolves a field path for a change event. It returns the path relative to the row, or nil if the path refers
// to a field of the envelope. If a column and an envelope field have the same name, the column wins. The paths after.x
// and before.x both mean the column x.
func locate(p path, e *envelope.Event, t envelope.Table) (inRow path, _ error) {
	if t.Index(p[0]) >= 0 {
		return p, nil
	}
	for _, row := range []string{"before", "after"} {
		if name, ok := strings.CutPrefix(p[0], row+"."); ok {
			p = slices.Concat(path{row, name}, p[1:])
		}
	}
	switch {
	case len(p) > 1 && (p[0] == "before" || p[0] == "after"):
		p = p[1:]
	case e.Has(p[0]):
		return nil, nil
	}
	if t.Complete && t.Index(p[0]) < 0 {
		return nil, fmt.Errorf("%w (if the transform is for other tables, give it the predicate TopicNameMatches)", t.NoColumn(p[0]))
	}
	return p, nil
}

func keyError(column string) error {
	return fmt.Errorf("the column %q is part of the key, which identifies rows: hash it in a mapping, in the value and in the key", column)
}

// A fieldEdit replaces one field.
type fieldEdit struct {
	path   path
	change edit
	// column is called if the field is a column of a change event. It updates the column's description, and returns the
	// edit for the column's values.
	column func(*change.Column) (edit, error)
}

// retype returns a fieldEdit that also changes the column's type to t.
func retype(p path, to edit, t change.Type) fieldEdit {
	return fieldEdit{p, to, func(c *change.Column) (edit, error) {
		c.Type, c.Native = t, ""
		return to, nil
	}}
}

type fieldEdits []fieldEdit

func (all fieldEdits) apply(o jsondoc.Object) (_ jsondoc.Object, err error) {
	for i := 0; i < len(all) && err == nil; i++ {
		o, err = all[i].path.update(o, all[i].change)
	}
	return o, err
}

func (all fieldEdits) plan(e *envelope.Event, t envelope.Table) (plan eventPlan, _ error) {
	var row, outside fieldEdits
	for _, f := range all {
		p, err := locate(f.path, e, t)
		if err != nil {
			return plan, err
		}
		if p == nil {
			outside = append(outside, f)
			continue
		}
		to := f.change
		if i := t.Index(p[0]); i >= 0 && len(p) == 1 {
			if to, err = f.column(&t.Columns[i]); err != nil {
				return plan, err
			}
		}
		row = append(row, fieldEdit{path: p, change: func(v jsondoc.Value) (jsondoc.Value, error) {
			if envelope.Unchanged(v) {
				return v, nil
			}
			return to(v)
		}})
	}
	if plan.row, plan.columns = row.apply, envelope.Encode(t.Columns); outside != nil {
		plan.envelope = outside.apply
	}
	return plan, nil
}

// checkMisses guards against a mistyped path of a field that must be hidden. If the path finds nothing, checkMisses
// searches for the field's name in other letter cases and in nested objects, and fails if it finds it. An object
// without any such field is accepted, because the field may be optional.
func checkMisses(o jsondoc.Object, hidden []path) error {
	for _, p := range hidden {
		if v, _ := p.get(o); v != nil { // ignore the error: the edit will report it
			continue
		}
		name := p[len(p)-1]
		if found := search(o, name[strings.LastIndexByte(name, '.')+1:], maxSearch); found != nil {
			return fmt.Errorf("there is no field %q, but there is %q (case matters, and a path needs MaskField with field.syntax.version=V2)", p, found)
		}
	}
	return nil
}

// maxSearch is the depth to which checkMisses searches. It is small because the JSON text is scanned again at each
// level.
const maxSearch = 8

func search(o jsondoc.Object, name string, depth int) path {
	for i := 0; i < len(o) && depth > 0; i++ {
		if strings.EqualFold(string(o[i].Name), name) {
			return path{string(o[i].Name)}
		}
		if found := search(o[i].Value.Fields(nil), name, depth-1); found != nil {
			return slices.Insert(found, 0, string(o[i].Name))
		}
	}
	return nil
}
